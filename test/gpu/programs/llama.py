"""An ordinary script, which knows nothing of Dekuper: it trains a Llama for two steps, evaluates it and saves it."""

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

tokenizer = AutoTokenizer.from_pretrained("model")
model = AutoModelForCausalLM.from_pretrained("model", dtype=torch.float32, device_map="cuda")
optimizer = torch.optim.AdamW(model.parameters())
batch = tokenizer(["A short line.", "A somewhat longer line."], padding=True, return_tensors="pt").to("cuda")

losses = []
model.train()
for _ in range(2):
    with torch.autocast("cuda"):
        loss = model(**batch, labels=batch.input_ids).loss
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    losses.append(loss.item())
assert losses[1] < losses[0], losses

model.eval()
print(tokenizer.batch_decode(model.generate(**batch, max_new_tokens=2)))
model.save_pretrained("trained")
