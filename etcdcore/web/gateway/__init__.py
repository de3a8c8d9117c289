"""etcd's JSON gateway: the gRPC API as JSON over HTTP and websockets, under `/v3/`.

- `handler`: the handling of one HTTP request (start here)
- `routes`: the gRPC method for each path
- `json_split`, `json_read`: the conversion of requests from JSON to protobuf
- `call`: the call of the gRPC method
- `json_body`, `json_pieces`, `json_write`: the conversion of responses from protobuf to JSON

May import api, rpc, pb and the layers below them.
"""
