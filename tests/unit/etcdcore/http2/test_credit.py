"""Tests the token bucket that limits floods of HTTP/2 frames."""

import pytest

from etcdcore.http2.codes import ConnectionViolation
from etcdcore.http2.credit import CREDIT_MAX, CREDIT_PER_MS, CREDIT_PER_RESPONSE, Credit


def test_time_and_responses_restore_credit_up_to_the_maximum() -> None:
    credit = Credit()
    credit.advance(0)
    credit.charge(CREDIT_MAX)
    with pytest.raises(ConnectionViolation):
        credit.charge(1)
    credit.earn()
    credit.charge(CREDIT_PER_RESPONSE - 1)
    credit.advance(5 * CREDIT_MAX)
    credit.charge(CREDIT_MAX * CREDIT_PER_MS)
    with pytest.raises(ConnectionViolation):
        credit.charge(1)
