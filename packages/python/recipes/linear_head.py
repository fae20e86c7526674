"""Fits a classifier's last layer by logistic regression on the features of the frozen model."""

from itertools import count
from typing import Any

import torch
from progress import Meter
from torch.nn.functional import cross_entropy

Examples = tuple[torch.Tensor, torch.Tensor]  # features and label numbers
# Values of scikit-learn's C, for features of unit length. A larger one regularizes less.
STRENGTHS, USUAL_STRENGTH = (1, 10, 100), 10
TEMPERATURES = (0.125, 0.18, 0.25, 0.35, 0.5, 0.7, 1, 1.4, 2)


def max_head_rows(labels: int) -> int:
    """The fit holds the features and logits of all its rows in memory."""
    return min(50_000, 100_000_000 // labels)


def output_layer(model: Any, labels: int) -> torch.nn.Linear | None:
    body = set(model.base_model.modules())
    found = [
        layer
        for layer in model.modules()
        if isinstance(layer, torch.nn.Linear) and layer not in body and layer.out_features == labels
    ]
    return found[0] if len(found) == 1 else None


def regress(
    examples: Examples, labels: int, strength: float, has_bias: bool, known: torch.Tensor | None
) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the weights and biases for the features as they are, although it fits them centred and scaled.

    `known` has the logits of an earlier head. The result is then the smallest correction to that head, biases included,
    so that it keeps the labels that these rows lack.
    """
    features, targets = examples
    centre = features.mean(0) * has_bias
    scale = (features - centre).square().sum(1).mean().sqrt().clamp(min=1e-12)
    scaled = (features - centre) / scale
    weight = features.new_zeros(labels, features.shape[1], requires_grad=True)
    bias = features.new_zeros(labels, requires_grad=True)
    optimizer = torch.optim.LBFGS([weight, bias], max_iter=100, history_size=10, line_search_fn="strong_wolfe")
    meter, rounds = Meter("Fitting the head"), count(1)

    def loss() -> torch.Tensor:
        meter.show(f"round {next(rounds)} of up to 125")
        optimizer.zero_grad()
        logits, size = scaled @ weight.T + bias * has_bias, weight.square().sum()
        if known is not None:
            logits, size = logits + known, size + bias.square().sum()
        total = cross_entropy(logits, targets) + size / (2 * strength * len(targets))
        total.backward()
        return total.detach()

    optimizer.step(loss)
    unscaled = weight.detach() / scale
    return unscaled, bias.detach() - unscaled @ centre


def calibrated_loss(logits: torch.Tensor, targets: torch.Tensor) -> float:
    """Accuracy is noisy on few rows, and the plain loss would reject a head that is right but unsure."""
    return min(cross_entropy(logits / temperature, targets).item() for temperature in TEMPERATURES)


def fit_head(layer: torch.nn.Linear, training: Examples, validation: Examples, is_trained: bool) -> None:
    """Sets the layer's weights, or corrects them if it `is_trained`. The validation rows, if there are any, choose the regularization."""
    device = layer.weight.device
    features, targets = (part.to(device) for part in validation)
    examples = (training[0].to(device), training[1].to(device))
    strengths = STRENGTHS if len(targets) else (USUAL_STRENGTH,)
    known = layer(examples[0]).detach() if is_trained else None
    fits = [regress(examples, layer.out_features, strength, layer.bias is not None, known) for strength in strengths]
    if is_trained:
        old_bias = 0 if layer.bias is None else layer.bias.detach()
        fits = [(weight + layer.weight.detach(), bias + old_bias) for weight, bias in fits]
    if len(targets):
        fits.sort(key=lambda fit: calibrated_loss(features @ fit[0].T + fit[1], targets))
    with torch.no_grad():
        for own, fitted in zip((layer.weight, layer.bias), fits[0]):
            if own is not None:
                own.copy_(fitted)
