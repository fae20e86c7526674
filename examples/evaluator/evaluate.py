"""Answers each set of weights with its accuracy on points that the trainer never sees."""

import io
from http.server import BaseHTTPRequestHandler, HTTPServer

import torch
from model import make_model, sample

torch.manual_seed(1)
model, (points, labels) = make_model(), sample(20_000)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        weights = io.BytesIO(self.rfile.read(int(self.headers["Content-Length"])))
        model.load_state_dict(torch.load(weights, map_location="cpu", weights_only=True))
        with torch.no_grad():
            accuracy = (model(points).argmax(1) == labels).float().mean()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{accuracy:.3f}".encode())


HTTPServer(("", 8000), Handler).serve_forever()
