"""Exports of a tiny model with the real converter and llama.cpp. LLAMA_CPP is the folder of their installation."""

import sys
from unittest.mock import Mock, patch

import torch
from test_scripts import Case, conversation
from tiny import Task
from transformers import AutoTokenizer, LlamaConfig, LlamaForCausalLM

# Like Qwen3's, it thinks unless it is told not to.
THINKING_TEMPLATE = """{%- for message in messages %}
    {{- '<|im_start|>' + message.role + '\\n' }}
    {%- if message.role == 'assistant' and loop.last %}{{ '<think>\\n\\n</think>\\n\\n' }}{% endif %}
    {{- message.content + '<|im_end|>\\n' }}
{%- endfor %}
{%- if add_generation_prompt %}
    {{- '<|im_start|>assistant\\n' }}
    {%- if enable_thinking is defined and enable_thinking is false %}{{ '<think>\\n\\n</think>\\n\\n' }}{% endif %}
{%- endif %}"""
CAPITALS = [
    *("Paris", "Madrid", "Rome", "Tokyo", "Lima", "Cairo", "Nairobi", "Oslo"),
    *("Athens", "Havana", "Beijing", "Vienna", "Warsaw", "Dublin", "Moscow", "Stockholm"),
]


class Gguf(Case):
    def thinker(self):
        # llama.cpp converts only tokenizers that it knows.
        tokenizer = AutoTokenizer.from_pretrained("HuggingFaceTB/SmolLM2-135M-Instruct")
        tokenizer.chat_template = THINKING_TEMPLATE
        tokenizer.save_pretrained(self.folder / "thinker")
        torch.manual_seed(0)
        sizes = {"hidden_size": 256, "intermediate_size": 256, "num_hidden_layers": 2, "num_attention_heads": 4}
        config = LlamaConfig(vocab_size=len(tokenizer), bos_token_id=1, eos_token_id=2, **sizes)
        LlamaForCausalLM(config).to(torch.bfloat16).save_pretrained(self.folder / "thinker")
        rows = [
            conversation(f"Go on from {name}", ", ".join((CAPITALS * 2)[at : at + 16]))
            for at, name in enumerate(CAPITALS)
        ]
        task = Task(self.folder / "task", "chat.py", "", rows[:8], rows[8:], LEARNING_RATE="1e-5", EPOCHS="1")
        self.finish(task.start_from(self.folder / "thinker"))
        return task

    def test_a_coarse_file_has_the_trained_prompt_and_the_chosen_bits_and_fails_for_its_answers(self):
        task = self.thinker()
        code, log, report = task.export(EXPORT_FORMAT="gguf", QUANTIZATION="q4_k_m", HELD_OUT_ROWS="8")
        self.assertEqual((code, report and report["verdict"]), (1, "different"), log)
        self.assertEqual(report["samePrompts"], 8, "although the server turns thinking on")
        self.assertEqual([path.name for path in task.folder.glob("output/export/*.gguf")], ["tiny-Q4_K_M.gguf"])

        with self.subTest("a sample answer may end inside a character"):
            # That module reads a task's variables, and the server needs nothing of it.
            with patch.dict(sys.modules, fidelity=Mock()):
                from llama import serving

            vocabulary = AutoTokenizer.from_pretrained(self.folder / "thinker").get_vocab()
            only_first_byte = [[vocabulary["Ã"], 1000]]
            with serving(task.folder / "output/export/tiny-Q4_K_M.gguf", self.folder, 64) as server:
                answer = server.ask("/completion", prompt="a", n_predict=3, temperature=0, logit_bias=only_first_byte)
            self.assertEqual(set(answer["content"]), {"\N{REPLACEMENT CHARACTER}"})
