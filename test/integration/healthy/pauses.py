"""Healthy programs that stop logging steps for a long time. The argument names one."""

import asyncio
import ctypes
import datetime
import hashlib
import http.server
import os
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

libc = ctypes.CDLL(None)
SERVER = os.environ["SLOW_SERVER"]


def wait_for_gpu():
    """Blocks in native code for as long as a slow step's kernels run."""
    libc.poll(None, 0, 4_900)


def validation_on_a_gpu():
    while time.time() < 2**40:
        wait_for_gpu()


def validation_on_one_rank():
    import torch.distributed as dist

    dist.init_process_group("gloo", timeout=datetime.timedelta(hours=1))
    if dist.get_rank() == 0:
        for _ in range(1_000):
            wait_for_gpu()
    dist.barrier()


def validation_by_an_api():
    with ThreadPoolExecutor(1) as pool:
        list(pool.map(lambda _: urllib.request.urlopen(f"{SERVER}/answer").read(), range(1_000)))


class SlowSamples:
    def __len__(self):
        return 1_000

    def __getitem__(self, index):
        return len(urllib.request.urlopen(f"{SERVER}/answer").read())


def slow_data_loader():
    import torch

    sum(torch.utils.data.DataLoader(SlowSamples(), batch_size=100, num_workers=1))


def one_native_computation():
    hashlib.pbkdf2_hmac("sha256", b"", b"", 2**31 - 1)


def slow_download():
    urllib.request.urlretrieve(f"{SERVER}/weights", "weights")


def slow_save():
    time.sleep(240)  # A mounted bucket can take this long to close a file.


def server_after_training():
    server = http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    thread.join()


def asynchronous_server():
    async def serve():
        await (await asyncio.start_server(print, "127.0.0.1", 0)).serve_forever()

    asyncio.run(serve())


def a_breakpoint():
    os.dup2(os.pipe()[0], 0)
    breakpoint()  # noqa: T100
    print("continued")


globals()[sys.argv[1]]()
