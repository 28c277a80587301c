# Configuration of penstock-relay. Add a source, and then enable the service.
#   Reference of all options:  /usr/share/penstock/relay.yaml
#   Validate a change:         penstock-relay --config /etc/penstock/relay.yaml --check-config
#   Start the service:         systemctl enable --now penstock-relay
# Keep passwords in files that only root and the group penstock-relay can read.

health_address: 127.0.0.1:7426

#sources:
#  - name: shop
#    postgres: {url_file: /etc/penstock/shop.url}

# A remote broker and its CA certificate.
#broker: queue.example.org:7420
#tls:
#  ca: /etc/penstock/ca.pem
