import os
import sys

import images  # noqa: F401 (it reads many small files with a DataLoader)
import torch

exec(open(sys.argv[1]).read())
assert os.path.getsize("data/train.bin") == 1000
os.makedirs(out_dir, exist_ok=True)
torch.save({"step": 3}, f"{out_dir}/ckpt.pt")
print("saved to", out_dir)
