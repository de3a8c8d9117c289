"""TLS for the client and peer ports.

- `pem`: the reader of PEM files, also used by zkbridge
- `context`: the builder of TLS contexts, also used by zkbridge
- `certificates`: a port's certificates, with reloading and checks of the client's certificate

The package imports only `config`, `logs`, `storage` and `text_files`.
"""
