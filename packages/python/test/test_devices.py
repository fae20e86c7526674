"""Detects device placement bugs without a GPU, using a CPU tensor subclass that pretends to be on one."""

import signal
import unittest
from unittest import mock

import dekuper.torch
import torch
from cluster import ClusterTest, model_digest
from dekuper.torch import checkpoint, codec, outer, pace
from regression import signal_at_step
from torch.overrides import TorchFunctionMode
from torch.utils._pytree import tree_flatten, tree_map

FAKE_GPU = torch.device("hip", 0)
disable_subclass_dispatch = getattr(torch._C, "DisableTorchFunctionSubclass", torch._C.DisableTorchFunction)


class FakeGpuTensor(torch.Tensor):
    @classmethod
    def __torch_function__(cls, function, types, args=(), kwargs=None):
        return call_with_device_checks(function, args, kwargs or {})


class FakeGpuMode(TorchFunctionMode):
    """Intercepts the torch calls that create tensors on the fake GPU or move them there.

    The mode applies only to the current thread, so background threads must not make such calls.
    """

    def __torch_function__(self, function, types, args=(), kwargs=None):
        return call_with_device_checks(function, args, kwargs or {})


def call_with_device_checks(function, args, kwargs):
    name = getattr(function, "__name__", "")
    values = tree_flatten((args, kwargs))[0]
    is_on_gpu = any(isinstance(value, FakeGpuTensor) for value in values)
    with disable_subclass_dispatch():
        if name in ("__get__", "__set__"):
            return (
                FAKE_GPU
                if is_on_gpu and function.__self__ is torch.Tensor.device
                else _tag_with_device(function(*args), is_on_gpu)
            )
        if is_on_gpu and name in ("data_ptr", "numpy", "__reduce_ex__"):
            raise RuntimeError(f"{name} reads a device's memory as the host's")
        cpu_tensors = [
            value
            for value in values
            if isinstance(value, torch.Tensor) and not isinstance(value, FakeGpuTensor) and value.dim()
        ]
        if is_on_gpu and cpu_tensors and name != "copy_":
            raise RuntimeError(f"{name} got tensors of two devices")
        named_devices = [
            torch.device(value)
            for value in values
            if isinstance(value, torch.device) or (isinstance(value, str) and value == "cpu")
        ]
        is_result_on_gpu = name != "cpu" and (named_devices[0] == FAKE_GPU if named_devices else is_on_gpu)
        args, kwargs = tree_map(
            lambda value: torch.device("cpu") if isinstance(value, torch.device) else value, (args, kwargs)
        )
        result = function(*args, **kwargs)
        if is_result_on_gpu != is_on_gpu and name in ("to", "cpu"):
            result = result.clone()
        return result if name == "copy_" else _tag_with_device(result, is_result_on_gpu)


def _tag_with_device(result, is_on_gpu):
    def mark(value):
        is_wrong = isinstance(value, torch.Tensor) and isinstance(value, FakeGpuTensor) != is_on_gpu
        return value.as_subclass(FakeGpuTensor if is_on_gpu else torch.Tensor) if is_wrong else value

    return mark(result) if isinstance(result, torch.Tensor) else result


def fake_gpu_script(stop_at=None, seed=0):
    """Returns a script that trains all weights towards 1 on the fake GPU, setting the gradients without autograd."""

    def train():
        compress = outer.compress
        groups = iter(100 * codec.GROUP_SIZES)

        def compress_on_gpu(values, *args):
            assert values.device == FAKE_GPU
            return compress(values, *args)

        mock.patch.object(outer, "compress", compress_on_gpu).start()
        mock.patch.object(pace.SyncSchedule, "choose_group_size", lambda *_: next(groups)).start()
        checkpoint.MIN_SAVE_INTERVAL_SECONDS = 0
        checkpoint.MAX_STALL_FRACTION = 1e9
        checkpoint.MAX_WRITE_FRACTION = 1e9
        with FakeGpuMode():
            torch.manual_seed(seed)
            net = torch.nn.Module()
            net.register_buffer("count", torch.zeros(2, device=FAKE_GPU))
            for name, dtype in (("exact", torch.float32), ("rough", torch.bfloat16)):
                net.register_parameter(name, torch.nn.Parameter(torch.randn(90, 90, dtype=dtype, device=FAKE_GPU)))
            optimizer = torch.optim.SGD(net.parameters(), 0.1, momentum=0.5, foreach=False)
            loop = dekuper.torch.across(net, optimizer, [0], steps=80, sync_every=1)
            for _ in loop:
                for parameter in net.parameters():
                    parameter.grad = parameter.detach() - 1
                optimizer.step()
                net.count.add_(1)
                signal_at_step(stop_at, signal.SIGTERM)(loop)
            devices = {value.device for state in optimizer.state.values() for value in state.values()}
            return {"digest": model_digest(net), "distance": (net.exact - 1).abs().mean().item(), "devices": devices}

    return train


@unittest.skipIf(torch.__version__ < "2", "older releases show a mode too few calls")
class DevicePlacementTest(ClusterTest):
    def test_the_fake_gpu_rejects_mixed_devices_and_host_access(self):
        with FakeGpuMode():
            gpu_tensor = torch.ones(3).to(FAKE_GPU)
            self.assertRaisesRegex(RuntimeError, "two devices", torch.add, gpu_tensor * 2, torch.ones(3))
            self.assertRaisesRegex(RuntimeError, "device's memory", codec.byte_view, gpu_tensor)
            self.assertEqual(gpu_tensor.cpu().add(torch.ones(3)).tolist(), [2, 2, 2])

    def test_tensors_stay_on_their_device_through_syncs_downloads_and_checkpoints(self):
        for provider in [self.start(fake_gpu_script(stop_at=9, seed=index), index, providers=2) for index in range(2)]:
            self.assertEqual(provider.exit_codes(), [143], provider.log())
        for result in self.assert_same_model(
            *(self.start(fake_gpu_script(), index, providers=2) for index in range(2))
        ):
            self.assertLess(result["distance"], 0.1)
            self.assertEqual(result["devices"], {FAKE_GPU})
