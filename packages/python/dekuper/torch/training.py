"""The framework-independent work between training steps: syncing, checkpointing and handling SIGTERM."""

from __future__ import annotations

import os
import signal
import threading
import time
import warnings
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import torch

from dekuper.torch.archive import Packer, Unpacker, allocate_on_cpu, read_object
from dekuper.torch.checkpoint import Checkpoint, TensorsByKey
from dekuper.torch.errors import TrainingError
from dekuper.torch.loops import LOOP_REGISTRY
from dekuper.torch.parts import TrainingState, random_state, set_random_state
from dekuper.torch.placement import read_placement
from dekuper.torch.ranks import RankGroup, log_line, rank_and_size
from dekuper.torch.syncs import SyncConfig, SyncCoordinator, SyncStats
from dekuper.torch.weights import SyncedWeights

PROGRESS_LOG_INTERVAL_SECONDS = 2.0
SIGTERM_EXIT_CODE = 128 + signal.SIGTERM
CHECKPOINT_FORMAT_VERSION = 2


def require_positive_integers(**counts: int | None) -> None:
    for name, count in counts.items():
        if count is not None and (not isinstance(count, int) or count < 1):
            raise TrainingError(f"{name} is {count!r}. Give a whole number above 0.")


class Training:
    """Syncs and checkpoints one training loop.

    Call `start` first, then `after_step` after each optimizer step until `is_finished`, and finally `close`.

    Outside Dekuper, it only counts steps. After SIGTERM, `start` and `after_step` save a checkpoint and raise
    SystemExit.
    """

    def __init__(
        self, model: torch.nn.Module, components: Mapping[str, Any], scheduler: Any, steps: int, sync_every: int | None
    ) -> None:
        """Prepares a loop that checkpoints the model, the scheduler and `components` such as the optimizer."""
        require_positive_integers(steps=steps, sync_every=sync_every)
        self.placement = read_placement(os.environ, *rank_and_size())
        self.steps = steps
        self.global_steps = 0
        """The number of steps completed by all providers together."""
        self.own_steps = 0
        self.loop_index = 0
        """The number of training loops that the script started before this one."""
        self.is_finished = False
        self.stats = SyncStats()
        self.get_data_state: Callable[[], Any] = lambda: self.restored_state.get("data")
        self.restored_state: dict[str, Any] = {}
        """This rank's own state from the checkpoint, under the keys `random`, `data` and `syncs`."""
        self._model = model
        self._scheduler = scheduler
        self._sync_every = sync_every
        self._components = {
            name: part for name, part in {**components, "scheduler": scheduler}.items() if part is not None
        }
        self._scheduler_steps = 0
        self._is_checkpointing = False
        self._syncs: SyncCoordinator | None = None
        self._is_stopping = False
        self._previous_sigterm_handler: Any = None
        self._next_log_at = 0.0

    def start(self) -> None:
        """Restores the checkpoint, if there is one, and catches up with the other providers' model."""
        placement = self.placement
        if placement.checkpoint_dir is None:
            return
        self._ranks = ranks = RankGroup()
        self._training_state = training_state = TrainingState(self._model, self._components, ranks)
        weights = SyncedWeights(training_state.model, ranks) if placement.provider_count > 1 else None
        self._model_layout = weights.describe_layout() if weights else None
        create_checkpoint = partial(Checkpoint, placement.checkpoint_dir, placement.provider)
        self.loop_index, self._loop_series = LOOP_REGISTRY.register_loop(
            training_state.trainable_parameters, training_state.model.parameters(), create_checkpoint
        )
        self._checkpoint = self._loop_series.checkpoint
        self._is_checkpointing = True
        if not self._loop_series.frozen_checksums:
            self._loop_series.frozen_checksums = training_state.frozen_checksums
        training_state.frozen_checksums = self._loop_series.frozen_checksums
        steps = self._restore()
        if self.is_finished:
            return
        self.restore_random_state()
        if threading.current_thread() is threading.main_thread():
            self._previous_sigterm_handler = signal.signal(signal.SIGTERM, self._handle_sigterm) or signal.SIG_DFL
        if weights:
            config = SyncConfig(self.steps, self._sync_every, self.loop_index, lambda: self._is_stopping)
            state = self.restored_state.pop("syncs", None) or {"steps": steps, "earlier": LOOP_REGISTRY.completed_steps}
            with ranks.propagate_errors():
                self._syncs = SyncCoordinator(placement, ranks, weights, config, state)
            # Drop this reference, so that the restored replica can be freed once a newer one replaces it.
            del state
            self.stats = self._syncs.stats
            self._syncs.join()
        self._finish_save_or_stop(has_stepped=False)

    def restore_random_state(self) -> None:
        """Restores the random generators from the checkpoint.

        Call it again after skipping data, which advances them.
        """
        if "random" in self.restored_state:
            set_random_state(self.restored_state["random"])

    def after_step(self) -> None:
        if self.is_finished:
            return
        self.global_steps += 1
        self.own_steps += 1
        self._scheduler_steps += 1
        if not self._is_checkpointing:
            self.is_finished = self.global_steps >= self.steps
            return
        self._training_state.reshard()
        if self._syncs:
            self._syncs.step()
        self._finish_save_or_stop(has_stepped=True)

    def close(self) -> None:
        if self._syncs:
            self._syncs.close()
            self._syncs = None
        if self._is_checkpointing:
            self._checkpoint.wait()
        if self._previous_sigterm_handler is not None and not self._is_stopping:
            signal.signal(signal.SIGTERM, self._previous_sigterm_handler)
            self._previous_sigterm_handler = None

    def _handle_sigterm(self, *_: object) -> None:
        self._is_stopping = True

    def _finish_save_or_stop(self, has_stepped: bool) -> None:
        """Decides together with the other ranks whether to finish, save a checkpoint or exit.

        If any rank has received SIGTERM, all of them exit after the same step.
        """
        syncs = self._syncs
        checkpoint = self._checkpoint
        self.is_finished = self.global_steps >= self.steps
        if syncs:
            self.is_finished = syncs.global_steps >= self.steps and syncs.finish()
            self.global_steps = syncs.global_steps
            self.own_steps = syncs.own_steps
            self._loop_series.was_skipped = syncs.is_peer_in_later_loop and not self.is_finished
        if self._loop_series.was_skipped:
            log_line("the other providers are in a later loop of the script, so this one skips to it")
            self.global_steps = self.steps
            self.is_finished = True
        self._advance_scheduler()
        stopping, is_writing, is_due = self._ranks.all_reduce_max(
            self._is_stopping, checkpoint.is_writing, checkpoint.is_due
        )
        if stopping:
            self._save_and_exit()
        if self.is_finished and not self._loop_series.was_skipped:
            self._log_progress("finished at step")
            if syncs:
                log_line(str(self.stats))
                LOOP_REGISTRY.completed_steps = syncs.replica.version.earlier + syncs.replica.version.total_steps
            checkpoint.save(self._collect_checkpoint_entries, blocking=True)
        elif has_stepped and not self.is_finished:
            if time.monotonic() >= self._next_log_at:
                self._log_progress("step")
            if is_due and not is_writing:
                checkpoint.save(self._collect_checkpoint_entries, blocking=False)

    def _save_and_exit(self) -> None:
        self._is_stopping = True
        if self._syncs:
            self._syncs.flush_before_exit()
        self._checkpoint.save(self._collect_checkpoint_entries, blocking=True)
        self._log_progress("saved at step")
        # Wait until all ranks are done, because the launcher may kill the others as soon as one exits.
        self._ranks.barrier()
        self.close()
        raise SystemExit(SIGTERM_EXIT_CODE)

    def _advance_scheduler(self) -> None:
        """Advances the learning-rate scheduler to account for the steps that other providers have made."""
        if self._scheduler is None:
            return
        last = self.steps if self.is_finished else self.steps - 1
        # Repeating lost steps can take the scheduler past its last step, where OneCycleLR raises, so rewind
        # it.
        if self._scheduler_steps > last:
            self._scheduler.last_epoch -= self._scheduler_steps - last
            self._scheduler_steps = last
        while self._scheduler_steps < min(self.global_steps, last):
            with warnings.catch_warnings():
                # Suppress torch's warning about stepping the scheduler before the optimizer's first step.
                warnings.simplefilter("ignore", UserWarning)
                self._scheduler.step()
            self._scheduler_steps += 1

    def _log_progress(self, event: str) -> None:
        self._next_log_at = time.monotonic() + PROGRESS_LOG_INTERVAL_SECONDS
        run = f" here, run at {self.global_steps}" if self._syncs else ""
        providers = (
            f", {self._syncs.active_providers} of {self.placement.provider_count} providers" if self._syncs else ""
        )
        log_line(f"{event} {self.own_steps}{run} of {self.steps}{providers}")

    def _collect_checkpoint_entries(self) -> tuple[TensorsByKey, TensorsByKey]:
        """Returns this rank's checkpoint entries: first those that training modifies, then the immutable ones."""
        mutable = Packer(self._ranks)
        immutable = Packer(self._ranks)
        rank = self._ranks.rank
        syncs = self._syncs
        parts = self._training_state.pack(mutable)
        rank_state = {"random": random_state(), "data": self.get_data_state()}
        packed = [
            mutable.pack(f"rank{rank}", rank_state, rank),
            immutable.pack(f"syncs{rank}", syncs.state_dict() if syncs else None, rank),
        ]
        immutable.add(f"rank{rank}", packed)
        header = {
            "format": CHECKPOINT_FORMAT_VERSION,
            "loop": self.loop_index,
            "counts": (self.global_steps, self.own_steps, self._scheduler_steps),
            "steps": syncs.steps_by_origin() if syncs else {"0.alone": self.global_steps},
            "processes": self._ranks.size,
            "layout": self._model_layout,
            "frozen": self._training_state.frozen_checksums,
            "parts": parts,
        }
        if rank == 0:
            immutable.add("head", header)
        return mutable.entries, immutable.entries

    def _restore(self) -> Mapping[str, int]:
        """Restores the newest checkpoint, and returns the number of steps that each origin contributed to its model.

        If a later loop of the script saved the checkpoint, only the model is loaded and this loop is marked
        as finished. Per-rank state is restored only if the number of processes is unchanged.
        """
        folder = self._checkpoint.folder
        ranks = self._ranks
        if not self._checkpoint.exists:
            return self._restore_single_file() if self.loop_index == 0 else {}
        header = ranks.compute_on_rank_zero(partial(read_object, folder, "head"))
        if header["format"] > CHECKPOINT_FORMAT_VERSION:
            raise TrainingError(f"{folder} is of a newer release of Dekuper. Move the run to a newer provider.")
        if header["loop"] < self.loop_index:
            return {}
        unpacker = Unpacker(folder, ranks)
        self.is_finished = header["loop"] > self.loop_index
        if not self.is_finished:
            ranks.compute_on_rank_zero(partial(self._training_state.require_same_frozen, header["frozen"]))
        if header["processes"] == ranks.size and not self.is_finished:
            with ranks.propagate_errors():
                rank_state, syncs = read_object(folder, f"rank{ranks.rank}")
            self.restored_state = unpacker.unpack(rank_state, allocate_on_cpu, is_rank_local=True)
            has_layout_changed = ranks.any(ranks.rank == 0 and header["layout"] != self._model_layout)
            if not has_layout_changed:
                self.restored_state["syncs"] = unpacker.unpack(syncs, allocate_on_cpu, is_rank_local=True)
        self._training_state.unpack(header["parts"], unpacker, only_model=self.is_finished)
        self.global_steps, self.own_steps, self._scheduler_steps = (
            (self.steps, 0, 0) if self.is_finished else header["counts"]
        )
        return header["steps"]

    def _restore_single_file(self) -> Mapping[str, int]:
        """Restores a `SingleFileCheckpoint`, if there is one, and returns its step counts by origin.

        That format does not shard the replica among ranks, so a new replica is created from the restored
        model.
        """
        file = self._checkpoint.single_file
        with self._ranks.propagate_errors():
            state = file.read() if file else None
        if state is None:
            return {}
        self._training_state.load(state["parts"])
        self.global_steps, self.own_steps, self._scheduler_steps = state["counts"]
        return state["steps"]
