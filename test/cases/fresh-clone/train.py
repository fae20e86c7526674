import os
import subprocess
from importlib.metadata import version

import huggingface_hub
import tinyloss
import tqdm

for tool in ("pip", "uv", "git", "curl", "bash"):
    subprocess.run([tool, "--version"], check=True, capture_output=True)
print(
    f"loss {tinyloss.VALUE}, tqdm {tqdm.VALUE}, hub {huggingface_hub.VALUE}, torch {version('torch')[:3]},",
    f"lr {os.environ['LR']}, {os.environ['OMP_NUM_THREADS']} threads",
)
