# The image's /etc/penstock/broker.yaml. /opt/penstock/share/penstock/broker.yaml describes all options.
# These addresses require TLS and authentication, or PENSTOCK_INSECURE_ALLOW_PLAINTEXT=true on a trusted network.

# A broker that starts without this file uses the same directory.
data_dir: /var/lib/penstock/penstock-data
grpc:
  address: 0.0.0.0:7420
http:
  address: 0.0.0.0:7421
  allow_remote: true
web:
  address: 0.0.0.0:7423
