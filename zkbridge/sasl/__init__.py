"""SASL authentication for clients: the DIGEST-MD5 exchange (`digest_md5`) and the JAAS file of users (`jaas`).

Both modules do no I/O and import only the standard library. `server.frontend.sasl` uses them for a client connection.
"""
