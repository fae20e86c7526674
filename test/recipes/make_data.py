"""Writes three small synthetic data sets into the working folder."""

import csv
import json
import random
from itertools import product
from pathlib import Path

from PIL import Image, ImageDraw

random.seed(1)
THINGS = ["kettle", "lamp", "router", "bicycle", "printer", "camera", "heater", "keyboard", "blender", "watch"]
COMPLAINTS = {
    "007": ["I was charged twice for the {}", "Refund my {}, please", "The invoice for my {} is wrong"],
    "NA": ["Where is my {}?", "The courier lost my {}", "The parcel with the {} is late"],
    "=1+1": ["My {} is broken", "The {} makes a strange noise", "Smoke comes out of the {}"],
}

with open("tickets.csv", "w", encoding="utf-8-sig", newline="") as file:
    table = csv.writer(file, delimiter=";")
    table.writerows([["Tickets", ""], [], ["Subject", "Team"], ["No team", ""], ["Refund it. " * 30, "007"]])
    for (team, forms), thing in product(COMPLAINTS.items(), THINGS):
        table.writerows([form.format(thing), team] for form in forms)

with open("support.jsonl", "w") as file:
    for form, thing in product(COMPLAINTS["=1+1"], THINGS):
        turns = [("user", form.format(thing)), ("assistant", "Ahoy! Send it back.")]
        print(json.dumps({"messages": [{"role": role, "content": text} for role, text in turns]}), file=file)

for shape, index in product(["circle", "cross", "stripes"], range(20)):
    image = Image.new("RGB", (96, 96), tuple(random.choices(range(170, 256), k=3)))
    draw, ink = ImageDraw.Draw(image), tuple(random.choices(range(100), k=3))
    x, y = random.choices(range(36, 60), k=2)
    if shape == "circle":
        draw.circle((x, y), random.randint(15, 28), ink)
    elif shape == "cross":
        draw.line([x - 25, y - 25, x + 25, y + 25, x, y, x - 25, y + 25, x + 25, y - 25], ink, 5)
    else:
        for left in range(x % 9, 96, y // 4):
            draw.line([left, 0, left, 96], ink, 4)
    Path("shapes", shape).mkdir(parents=True, exist_ok=True)
    image.save(f"shapes/{shape}/{index}.{['jpg', 'png', 'webp'][index % 3]}")
Path("shapes/stripes/18.jpg").rename("photo.jpg")
Path("shapes/stripes/cut.jpg").write_bytes(Path("photo.jpg").read_bytes()[:-100])
