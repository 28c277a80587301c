"""Makes classes of the API's messages, in a descriptor pool of the library's own.

In Protobuf's global pool they would collide with the stubs that a user generated from the same files. Made at run time
they also fit every version of the Protobuf runtime.
"""

from typing import Any

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.internal import enum_type_wrapper

from penstock._proto._built import DESCRIPTORS


def _open_pool() -> descriptor_pool.DescriptorPool:
    pool = descriptor_pool.DescriptorPool()
    for file in DESCRIPTORS:
        pool.AddSerializedFile(file)
    return pool


_pool = _open_pool()


def load(file: str) -> dict[str, Any]:
    """What a generated module of this file would have: messages, enumerations and their values."""
    names: dict[str, Any] = {}
    descriptor = _pool.FindFileByName(file)
    for name, message in descriptor.message_types_by_name.items():
        names[name] = _with_nested_classes(message)
    for name, enum in descriptor.enum_types_by_name.items():
        names[name] = enum_type_wrapper.EnumTypeWrapper(enum)
        names.update({value.name: value.number for value in enum.values})
    return names


def _with_nested_classes(message: Any) -> Any:
    """Only Protobuf's upb backend provides nested messages as attributes by itself."""
    result = message_factory.GetMessageClass(message)
    for name, nested in message.nested_types_by_name.items():
        setattr(result, name, _with_nested_classes(nested))
    return result


def find_service(full_name: str) -> Any:
    """Returns a service's descriptor, or raises KeyError."""
    return _pool.FindServiceByName(full_name)
