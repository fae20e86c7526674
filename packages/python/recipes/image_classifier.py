"""Trains a model that gives each image a label. A row names the bytes of data/images.bin that hold its file."""

from progress import say

say("Loading PyTorch and Transformers.")

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import torch
from classifier import fit, load
from images import DECODING_ERRORS, decode
from PIL import Image
from training import PROCESS, REVISION, SOURCE, TEST, TRAIN, Rows, once
from transformers import AutoImageProcessor, AutoModelForImageClassification, BatchFeature

model = load(AutoModelForImageClassification)
# Keep the pretrained statistics. New ones would come from a few rows at a time, and lag behind in a short run.
for layer in model.modules():
    if isinstance(layer, torch.nn.BatchNorm2d):
        layer.register_forward_pre_hook(lambda norm, _: setattr(norm, "training", False))
processor = AutoImageProcessor.from_pretrained(SOURCE, revision=REVISION)
# SIGTERM would kill a DataLoader's worker processes before the last save, so threads decode the images.
threads = ThreadPoolExecutor(torch.get_num_threads())


def image_of(row: dict) -> Image.Image:
    with open("data/images.bin", "rb") as file:
        file.seek(row["offset"])
        return decode(file.read(row["size"]))


def is_damaged(row: dict) -> bool:
    try:
        image_of(row)
    except DECODING_ERRORS:
        return True
    return False


def skip_damaged() -> None:
    """The check before the upload finds incomplete files, but only decoding finds damage inside a complete one."""

    def find(rows: Rows) -> list[int]:
        verdicts = rows.map("Decoding the images", lambda batch: list(threads.map(is_damaged, batch)), 256)
        return [index for index, verdict in enumerate(verdicts) if verdict]

    names = []
    for rows, indexes in zip((TRAIN, TEST), once("damaged", lambda: [find(TRAIN), find(TEST)])):
        names += [rows[index]["image"] for index in indexes]
        rows.skip(set(indexes))
    if names and PROCESS.is_main_process:
        (Path.home() / "damaged.txt").write_text("\n".join(names) + "\n", encoding="utf-8")
        print(f"Skipping {len(names)} of the images, which cannot be decoded. See private/home/damaged.txt.")
    if not (TRAIN and TEST):
        raise SystemExit("Too few of the images can be decoded.")


def encode(rows: list[dict]) -> BatchFeature:
    pixels = threads.map(lambda row: processor(image_of(row), return_tensors="pt").pixel_values, rows)
    return BatchFeature({"pixel_values": torch.cat(list(pixels))})


skip_damaged()
fit("image-classification", model, processor, encode, shown="image")
