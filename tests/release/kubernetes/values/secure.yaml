# The Secrets of docs/operations/kubernetes.md.
tls: {secretName: penstock-tls, clientAuth: true}
access: {secretName: penstock-access}
admin: {tokenSecretName: admin-token, certSecretName: client-tls}
workerDefaults: {tokenSecretName: app-token, certSecretName: client-tls}
