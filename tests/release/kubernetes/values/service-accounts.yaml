access: {secretName: penstock-access}
admin: {tokenAudience: penstock}
broker:
  pod: {serviceAccountName: penstock-admin, automountServiceAccountToken: true}
jobs:
  pod: {serviceAccountName: penstock-admin}
workerDefaults:
  tokenAudience: penstock
  pod: {serviceAccountName: app}
