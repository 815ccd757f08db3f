"""`python -m messaging.arbiter`: the same as `vigil-arbiter`."""

import sys

from messaging.arbiter.command import main

sys.exit(main())
