"""Decodes an image as the classifier sees it, before its processor resizes it."""

from io import BytesIO

from PIL import Image, ImageOps

DECODING_ERRORS = (OSError, SyntaxError, ValueError, EOFError)


def decode(content: bytes) -> Image.Image:
    image = ImageOps.exif_transpose(Image.open(BytesIO(content)))
    # A plain conversion would turn a 16-bit scan white, and a drawing on a transparent ground black.
    if image.mode.startswith(("I", "F")):
        image = image.convert("F")
        low, high = image.getextrema()
        image = image.point(lambda value: (value - low) * (255 / (high - low or 1)))
    elif image.has_transparency_data:
        image = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image.convert("RGBA"))
    return image.convert("RGB")
