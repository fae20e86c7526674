"""Installs the report of the program's end and the check for torch's GPU support when Python starts.

It then runs any other `sitecustomize` module that this one shadows.
"""

import os
import sys

if sys.version_info >= (3, 7):  # noqa: UP036
    import importlib.machinery
    import importlib.util

    import dekuper_exit_report  # noqa: F401
    import dekuper_torch_check  # noqa: F401

    other_folders = [folder for folder in sys.path if folder != os.path.dirname(__file__)]
    shadowed = importlib.machinery.PathFinder.find_spec("sitecustomize", other_folders)
    if shadowed is not None and shadowed.loader is not None:
        sys.modules["sitecustomize"] = importlib.util.module_from_spec(shadowed)
        shadowed.loader.exec_module(sys.modules["sitecustomize"])
