"""etcd's JSON gateway: the gRPC API as JSON over HTTP and websockets, under `/v3/`.

Start with `handler`. It finds the method in `routes`, converts JSON to protobuf bytes (`json_split`, `json_read`),
calls the same method that gRPC would (`call`) and converts the responses back (`json_body`, `json_pieces`,
`json_write`). May import api, rpc, pb and the layers below them.
"""
