"""Trains a model that gives each image a label. A row names the bytes of data/images.bin that hold its file."""

from concurrent.futures import ThreadPoolExecutor
from io import BytesIO

import torch
from classifier import fit, load
from PIL import Image, ImageOps
from training import MODEL, REVISION
from transformers import AutoImageProcessor, AutoModelForImageClassification, BatchFeature

model = load(AutoModelForImageClassification)
processor = AutoImageProcessor.from_pretrained(MODEL, revision=REVISION)
# SIGTERM would kill a DataLoader's worker processes before the last save, so threads decode the images.
threads = ThreadPoolExecutor(torch.get_num_threads())


def pixels_of(row: dict) -> torch.Tensor:
    with open("data/images.bin", "rb") as file:
        file.seek(row["offset"])
        content = BytesIO(file.read(row["size"]))
    try:
        image = ImageOps.exif_transpose(Image.open(content)).convert("RGB")
    except (OSError, SyntaxError) as error:
        raise ValueError(f"The image {row['image']!r} is damaged: {error}") from None
    return processor(image, return_tensors="pt").pixel_values


def encode(rows: list[dict]) -> BatchFeature:
    return BatchFeature({"pixel_values": torch.cat(list(threads.map(pixels_of, rows)))})


fit("image-classification", model, processor, encode, shown="image")
