"""Averages a number of each worker with hivemind. Worker 0 tells the other one its address."""

import os
import socket
from datetime import timedelta

import hivemind
import torch

rank = int(os.environ["NODE_RANK"])
store = torch.distributed.TCPStore("worker-0", 7001, 2, rank == 0, timedelta(minutes=5))
dht = hivemind.DHT(
    initial_peers=[store.get("first").decode()] if rank else None,
    host_maddrs=[f"/ip4/{socket.gethostbyname(f'worker-{rank}')}/tcp/7000"],
    startup_timeout=120,
    start=True,
)
store.set("second" if rank else "first", str(dht.get_visible_maddrs()[0]))
store.wait(["second"])
averager = hivemind.DecentralizedAverager([torch.full((8,), rank + 1.0)], dht, prefix="test", target_group_size=2, start=True)
averager.step(timeout=240)
with averager.get_tensors() as [values]:
    print("hivemind:", values.mean().item(), flush=True)
if rank:
    store.set("done", "")
else:
    store.wait(["done"])
averager.shutdown()
dht.shutdown()
