import os
import time

import torch

HANG = os.environ["HANG"] if os.environ["ATTEMPT"] == "1" and os.environ["RANK"] == "1" else None
HANG_STEP = int(os.environ.get("HANG_STEP", "8"))


class Samples(torch.utils.data.Dataset):
    def __len__(self):
        return 10_000

    def __getitem__(self, step):
        if HANG == "loader" and step == HANG_STEP:
            time.sleep(10**7)  # loader
        return step, torch.randn(4, 8)
