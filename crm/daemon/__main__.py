"""`python -m crm.daemon`: see `crm.daemon.main`."""

import logging
import os

from crm.daemon.main import main

status = main()
logging.shutdown()
os._exit(status)  # Python would wait for threads that hang in a name service
