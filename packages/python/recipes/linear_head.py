"""Fits a classifier's last layer by logistic regression on the features of the frozen model."""

from typing import Any

import torch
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


def regress(examples: Examples, labels: int, strength: float, has_bias: bool) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the weights and biases for the features as they are, although it fits them centred and scaled."""
    features, targets = examples
    centre = features.mean(0) * has_bias
    scale = (features - centre).square().sum(1).mean().sqrt().clamp(min=1e-12)
    scaled = (features - centre) / scale
    weight = features.new_zeros(labels, features.shape[1], requires_grad=True)
    bias = features.new_zeros(labels, requires_grad=True)
    optimizer = torch.optim.LBFGS([weight, bias], max_iter=100, history_size=10, line_search_fn="strong_wolfe")

    def loss() -> torch.Tensor:
        optimizer.zero_grad()
        penalty = weight.square().sum() / (2 * strength * len(targets))
        total = cross_entropy(scaled @ weight.T + bias * has_bias, targets) + penalty
        total.backward()
        return total.detach()

    optimizer.step(loss)
    unscaled = weight.detach() / scale
    return unscaled, bias.detach() - unscaled @ centre


def calibrated_loss(logits: torch.Tensor, targets: torch.Tensor) -> float:
    """Accuracy is noisy on few rows, and the plain loss would reject a head that is right but unsure."""
    return min(cross_entropy(logits / temperature, targets).item() for temperature in TEMPERATURES)


def fit_head(layer: torch.nn.Linear, training: Examples, validation: Examples) -> None:
    """Sets the layer's weights. The validation rows, if there are any, choose the regularization."""
    device = layer.weight.device
    features, targets = (part.to(device) for part in validation)
    examples = (training[0].to(device), training[1].to(device))
    strengths = STRENGTHS if len(targets) else (USUAL_STRENGTH,)
    fits = [regress(examples, layer.out_features, strength, layer.bias is not None) for strength in strengths]
    if len(targets):
        fits.sort(key=lambda fit: calibrated_loss(features @ fit[0].T + fit[1], targets))
    with torch.no_grad():
        for own, fitted in zip((layer.weight, layer.bias), fits[0]):
            if own is not None:
                own.copy_(fitted)
