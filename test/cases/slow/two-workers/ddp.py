import torch, torch.distributed as dist
dist.init_process_group("gloo")
x = torch.ones(1) * (dist.get_rank() + 1)
dist.all_reduce(x)
open("/output/sum", "w").write(str(x.item()))
dist.destroy_process_group()
