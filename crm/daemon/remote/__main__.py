import sys

from crm.daemon.remote.command import main

sys.exit(main())
