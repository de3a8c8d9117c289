"""Unwraps the exception groups of `asyncio.TaskGroup`, so that callers can catch a single error by its type."""


def unwrap_group(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """Unwraps nested exception groups for as long as each holds a single item.

    Returns the innermost exception, or the first group that holds several items.
    """
    if len(group.exceptions) > 1:
        return group
    inner = group.exceptions[0]
    return unwrap_group(inner) if isinstance(inner, BaseExceptionGroup) else inner
