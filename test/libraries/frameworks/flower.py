"""Averages a number of each worker with Flower. With the word `server`, it is the server."""

import os
import socket
import sys
import time

import flwr
import numpy

rank = int(os.environ["NODE_RANK"])


class Client(flwr.client.NumPyClient):
    def fit(self, parameters, config):
        return [numpy.array([rank + 1.0])], 1, {}

    def evaluate(self, parameters, config):
        print("Flower:", parameters[0][0], flush=True)
        return 0.0, 1, {}


if sys.argv[1:] == ["server"]:
    flwr.server.start_server(server_address="0.0.0.0:8080")
else:
    while socket.socket().connect_ex(("worker-0", 8080)):
        time.sleep(0.2)
    flwr.client.start_client(server_address="worker-0:8080", client=Client().to_client())
