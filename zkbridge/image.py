"""The container image's entry point and health check, `python -m zkbridge.image`. The code is in `commands.image`."""

import sys

from zkbridge.commands.image import main

if __name__ == "__main__":
    sys.exit(main())
