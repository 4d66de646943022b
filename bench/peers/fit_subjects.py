"""Fits the network of `fill:auto`, and writes worker/imaging/subject/weights.bin.

It takes about ten minutes on one core.

In an environment with torch, numpy and pillow: python -m bench.peers.fit_subjects VOCdevkit/VOC2007 [EPOCHS]

It sees only the half `train`; `scripts/bench crops` measures on the other.
"""

import sys
from pathlib import Path

import numpy as np
import torch
from PIL import Image, ImageEnhance, ImageOps
from torch import nn

from bench.labelled import Box, Label, labelled_photos
from worker.imaging.subject.network import CELL, LAYERS, PIXELS, WEIGHTS

SIDE = 112
BATCH = 16
EPOCHS = 40
# The last photos aren't fitted. The constants in worker/imaging/subject/focus.py are tuned on them.
HELD_BACK = 300
# Heads cover few cells and matter most.
LOSS_WEIGHTS = torch.tensor([3.0, 1.5, 1.0]).view(3, 1, 1)
dice = np.random.default_rng(0)


class Network(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.convolutions = nn.ModuleList(
            nn.Conv2d(
                layer.inputs, layer.outputs, 3, layer.stride, layer.dilation, layer.dilation, bias=layer is LAYERS[-1]
            )
            for layer in LAYERS
        )
        self.norms = nn.ModuleList(nn.BatchNorm2d(layer.outputs) for layer in LAYERS[:-1])

    def forward(self, values: torch.Tensor) -> torch.Tensor:
        for layer, convolution, norm in zip(LAYERS, self.convolutions, self.norms, strict=False):
            found = norm(convolution(values)).relu_()
            values = values + found if layer.is_residual else found
        return self.convolutions[-1](values)

    def weights(self) -> bytes:
        self.eval()
        fused = [*map(nn.utils.fuse_conv_bn_eval, self.convolutions, self.norms, strict=False), self.convolutions[-1]]
        parts = (part for each in fused for part in (each.weight.permute(2, 3, 1, 0), each.bias))
        return b"".join(part.detach().numpy().astype("<f2").tobytes() for part in parts)


def halved(path: Path) -> Image.Image:
    with Image.open(path) as image:
        return image.convert("RGB").reduce(2)


def head_of(person: Label) -> Box:
    """Where the head isn't labelled, the top of the person stands for it."""
    left, top, right, bottom = person.box
    width = right - left
    return person.head or (left + width / 5, top, right - width / 5, top + min(0.4 * (bottom - top), 0.6 * width))


def covered_cells(box: np.ndarray) -> np.ndarray:
    starts = np.arange(0, SIDE, CELL)
    across, down = (
        np.maximum(np.minimum(box[at + 2], starts + CELL) - np.maximum(box[at], starts), 0) for at in (0, 1)
    )
    return np.outer(down, across) / CELL**2


def backdrop() -> Image.Image:
    """One colour, a gradient or noise, none of which is a subject."""
    side = dice.choice([1, 1, 1, 2, SIDE // 2, SIDE])
    levels = (
        dice.uniform(-30, 290) + dice.normal(0, 30, 3) + dice.uniform(-1, 1, (side, side, 3)) * dice.uniform(0, 100)
    )
    return Image.fromarray(levels.clip(0, 255).astype(np.uint8)).resize((SIDE, SIDE), Image.Resampling.BILINEAR)


def example(photo: Image.Image, labels: list[Label]) -> tuple[np.ndarray, np.ndarray]:
    """Returns a random part of the photo and the expected output.

    It is shifted, so that the network doesn't favour the middle.
    """
    image = backdrop()
    target = np.zeros((3, SIDE // CELL, SIDE // CELL), np.float32)
    if dice.random() > 0.02:
        scale = (PIXELS / photo.width / photo.height) ** 0.5 * np.exp(
            dice.uniform(-0.45, 0.4) + dice.uniform(-0.1, 0.1, 2)
        )
        size = (scale * photo.size).round().astype(int)
        corner = ((SIDE - size) * dice.random(2) + (dice.random() < 0.25) * dice.uniform(-40, 40, 2)).astype(int)
        image.paste(photo.resize(tuple(size), Image.Resampling.BOX), tuple(corner))
        for label in labels:
            for kind, box in enumerate((head_of(label), label.box, label.box)):
                if label.is_person or kind == 2:
                    target[kind] = np.maximum(
                        target[kind], covered_cells(np.tile(scale / 2, 2) * box + np.tile(corner, 2))
                    )
    if dice.random() < 0.5:
        image = ImageOps.mirror(image)
        target = target[:, :, ::-1]
    image = ImageEnhance.Color(image).enhance(0 if dice.random() < 0.15 else dice.uniform(0.7, 1.3))
    levels = (
        np.linspace(0, 1, 256) ** np.exp(dice.uniform(-0.4, 0.4))
        * dice.uniform(0.75, 1.15)
        * dice.uniform(240, 270, (3, 1))
    )
    return np.asarray(image.point(levels.clip(0, 255).astype(int).ravel().tolist())), target


def fit(folder: Path, epochs: int) -> None:
    photos = [(halved(path), labels) for path, labels in list(labelled_photos(folder, "train").items())[:-HELD_BACK]]
    shares = np.array([1 + any(label.is_person for label in labels) for _, labels in photos])
    network = Network().to(memory_format=torch.channels_last)
    steps = len(photos) // BATCH
    optimizer = torch.optim.AdamW(network.parameters(), weight_decay=0.05, fused=True)
    schedule = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.006, epochs * steps, pct_start=0.1)
    for epoch in range(epochs):
        network.train()
        total = 0.0
        for batch in dice.choice(len(photos), (steps, BATCH), p=shares / shares.sum()):
            pixels, targets = (
                torch.from_numpy(np.stack(each)) for each in zip(*(example(*photos[n]) for n in batch), strict=True)
            )
            found = network(pixels.permute(0, 3, 1, 2) / 255 - 0.5)
            loss = nn.functional.binary_cross_entropy_with_logits(found, targets, LOSS_WEIGHTS)
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            schedule.step()
            total += loss.item()
        print(f"epoch {epoch + 1}: loss {total / steps:.4f}", flush=True)
        WEIGHTS.write_bytes(network.weights())


if __name__ == "__main__":
    torch.manual_seed(0)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    fit(Path(sys.argv[1]), int(sys.argv[2]) if sys.argv[2:] else EPOCHS)
