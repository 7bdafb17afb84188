"""`python -m klamm` runs the command that came with this module, also if it is not in the PATH."""

import os
import signal
import subprocess
import sys

from . import _program

command = [_program(), *sys.argv[1:]]
if sys.platform == "win32":
    # A process cannot be replaced there. Ctrl-C also reaches the command, which needs time to stop.
    signal.signal(signal.SIGINT, lambda _number, _frame: None)
    sys.exit(subprocess.call(command))
else:
    # Python ignores it, and the command would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execv(command[0], command)
