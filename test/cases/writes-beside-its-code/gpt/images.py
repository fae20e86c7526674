import pathlib

from torch.utils.data import DataLoader

files = sorted(pathlib.Path("../images").iterdir())
loader = DataLoader([int(file.read_text()) for file in files], batch_size=100, num_workers=2)
print("sum", sum(int(batch.sum()) for batch in loader))
