"""A private protobuf descriptor pool for etcd's messages. The generated modules add themselves with `define`."""

from typing import Any, Final

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor import FileDescriptor
from google.protobuf.internal import enum_type_wrapper

POOL: Final = descriptor_pool.DescriptorPool()
"""The private protobuf descriptor pool for etcd's .proto files.

Each generated module adds its file when it is imported. To load all files, import `etcdcore.pb.files`.
"""


def define(serialized: bytes, names: dict[str, Any]) -> FileDescriptor:
    """Adds a serialized file descriptor to the pool, and its messages and enums to `names`, a module's globals."""
    file = POOL.AddSerializedFile(serialized)
    for name, message in file.message_types_by_name.items():
        names[name] = message_factory.GetMessageClass(message)
    for name, enum in file.enum_types_by_name.items():
        names[name] = enum_type_wrapper.EnumTypeWrapper(enum)
        for value in enum.values:
            names[value.name] = value.number
    return file
