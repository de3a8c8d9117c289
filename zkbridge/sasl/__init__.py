"""SASL authentication for clients: the DIGEST-MD5 exchange (`digest_md5`) and the JAAS file of users (`jaas`).

Both modules are pure and import only the standard library. `server.frontend.sasl` connects them to a connection.
"""
