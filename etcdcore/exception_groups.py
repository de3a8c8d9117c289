"""Unwraps the exception groups of `asyncio.TaskGroup`, so that callers can catch a single error by its type."""


def unwrap_group(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """Returns the only exception in the group, at any depth, or the first nested group that holds several."""
    if len(group.exceptions) > 1:
        return group
    inner = group.exceptions[0]
    return unwrap_group(inner) if isinstance(inner, BaseExceptionGroup) else inner
