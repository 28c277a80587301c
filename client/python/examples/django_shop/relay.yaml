# The broker's address, token and TLS settings come from the PENSTOCK_* environment variables.
sources:
  - name: shop
    # The same database as DATABASE_URL. For a URL with a password, use url_file.
    postgres: {url: "postgresql:///shop"}
