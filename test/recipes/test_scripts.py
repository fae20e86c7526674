"""The recipes' scripts on tiny models, without a market. RELEASED_RECIPES is the folder with those of 0.5.0."""

import json
import os
import random
import sys
import tempfile
import unittest
from io import BytesIO
from pathlib import Path

import torch
from PIL import Image
from tiny import CLOSING_TEMPLATE, RECIPES, Task, save_model, tokenizer_of
from transformers import AutoModelForSequenceClassification, ResNetConfig, ResNetModel, ViTImageProcessor, pipeline

sys.path.insert(0, str(RECIPES))
from conversation import IGNORED, ChatFormat, RenderError
from pooling import encoder_layers, use_mean_pooling

LABELS = {"<b>|x": "abcdef", "<b>|y": "defghi", "<b>|z": "ghiabc"}
NO_SYSTEM = "{{ raise_exception('System role not supported') if messages[0].role == 'system' }}" + CLOSING_TEMPLATE


def texts(count, seed):
    draw = random.Random(seed)
    labels = [draw.choice(list(LABELS)) for _ in range(count)]
    return [{"text": "".join(draw.choices(LABELS[label], k=draw.randint(5, 9))), "label": label} for label in labels]


def conversation(*contents, system=None):
    turns = [{"role": ("user", "assistant")[at % 2], "content": text} for at, text in enumerate(contents)]
    return {"messages": [{"role": "system", "content": system}, *turns] if system else turns}


def chats(count, seed):
    return [conversation(row["text"], row["text"][::-1]) for row in texts(count, seed)]


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def classifier(self, name="task", **env):
        model = save_model(self.folder / "bert", "bert")
        return Task(self.folder / name, "text_classifier.py", model, texts(120, 1), texts(60, 2), **env)

    def chat(self, rows, template=CLOSING_TEMPLATE, **env):
        model = save_model(self.folder / "llama", "llama", template)
        return Task(self.folder / "task", "chat.py", model, rows, chats(6, 2), **env)

    def finish(self, task, **options):
        code, log = task.run(**options)
        self.assertEqual(code, 0, log)
        return log

    def stop(self, task, step, **options):
        code, log = task.run(stop_at=step, **options)
        self.assertEqual(code, 143, log)

    def assert_loads_with_its_score(self, task):
        rows = texts(60, 2)
        model = pipeline("text-classification", str(task.folder / "output/model"))
        hits = sum(guess["label"] == row["label"] for guess, row in zip(model([row["text"] for row in rows]), rows))
        self.assertEqual(round(hits / len(rows), 4), task.report["scores"]["after"]["accuracy"])
        return len(rows) - hits


class Templates(unittest.TestCase):
    def labelled(self, template, row=None, stops=()):
        tokenizer = tokenizer_of(template)
        chat = ChatFormat(tokenizer, 64, tokenizer.convert_tokens_to_ids(list(stops)))
        _, labels = chat.tokenize(row or conversation("q", "A", "r", "B"))
        return "".join(tokenizer.convert_ids_to_tokens([label for label in labels if label != IGNORED]))

    def test_each_answer_is_labelled_with_its_end_of_turn(self):
        self.assertEqual(self.labelled(CLOSING_TEMPLATE), "A<|end|>B<|end|>")

    def test_the_last_turn_may_end_with_another_token(self):
        template = CLOSING_TEMPLATE.replace("<|end|>", "{{ '<|return|>' if loop.last else '<|end|>' }}")
        self.assertEqual(self.labelled(template), "A<|end|>B<|return|>")

    def test_an_open_turn_ends_with_the_token_at_which_the_model_stops(self):
        template = CLOSING_TEMPLATE.replace("<|end|>\n", "")
        self.assertEqual(self.labelled(template, stops=["<|user|>"]), "A<|user|>B<|user|>")
        self.assertEqual(self.labelled(template, conversation("q", "A"), ["<|user|>"]), "A<|user|>")
        self.assertEqual(self.labelled(template), "A</s>B</s>")
        self.assertEqual(
            self.labelled("{% for m in messages %}{{ m.role }}: {{ m.content }}\n{% endfor %}"), "A</s>B</s>"
        )

    def test_a_template_that_drops_a_message_is_refused(self):
        no_system = CLOSING_TEMPLATE.replace("in messages", "in messages if m.role != 'system'")
        only_parts = CLOSING_TEMPLATE.replace(
            "{{ m.content }}", "{% for part in m.content %}{{ part.text }}{% endfor %}"
        )
        for template in (no_system, only_parts):
            with self.assertRaisesRegex(RenderError, "leaves out the system message"):
                self.labelled(template, conversation("q", "A", system="s"))


class Pooling(Case):
    def pooled(self, path):
        model = AutoModelForSequenceClassification.from_pretrained(path)
        use_mean_pooling(model, tokenizer_of(), path, "main")
        return model

    def test_the_saved_model_reads_the_mean_whatever_the_padding(self):
        for kind in ("bert", "roberta", "distilbert"):
            with self.subTest(kind), torch.no_grad():
                path = save_model(self.folder / kind, kind)
                self.pooled(path).save_pretrained(self.folder / f"{kind}-pooled")
                load, encode = AutoModelForSequenceClassification.from_pretrained, tokenizer_of()
                mean = load(path).base_model(**encode("some text", return_tensors="pt"))[0][0].mean(0)
                padded = encode(["some text", "a much longer text than that"], padding=True, return_tensors="pt")
                first = load(self.folder / f"{kind}-pooled").base_model(**padded)[0][0, 0]
                self.assertGreater(torch.cosine_similarity(mean, first, 0), 0.999)

    def test_a_model_that_declares_the_first_token_keeps_it(self):
        path = save_model(self.folder, "bert")
        (self.folder / "1_Pooling").mkdir()
        (self.folder / "1_Pooling/config.json").write_text('{"pooling_mode_cls_token": true}')
        self.assertEqual(self.pooled(path).config.num_hidden_layers, 2)

    def test_a_model_whose_layer_cannot_compute_the_mean_is_unchanged(self):
        for kind in ("gpt_neox", "opt"):
            model = self.pooled(save_model(self.folder / kind, kind))
            self.assertEqual((model.config.num_hidden_layers, len(encoder_layers(model))), (2, 2))


class Classifier(Case):
    def test_the_head_is_delivered_if_training_ruins_it_also_after_a_resume_on_two_processes(self):
        task = self.classifier(LEARNING_RATE="1")
        self.stop(task, 7)
        self.assertIn("Resuming from checkpoint-7, with 108 rows on 2x", self.finish(task, processes=2))
        report = task.report
        self.assertEqual((report["deliveredStep"], report["headVerdict"]), (0, "not-improved"))
        self.assertEqual((report["verdict"], report["scores"]["after"]), ("improved", report["scores"]["head"]))
        self.assertEqual([point["step"] for point in report["validation"]["curve"]], [0, 5, 10, 15, 20, 25, 28])
        mistakes = self.assert_loads_with_its_score(task)
        self.assertEqual(sum(confusion["rows"] for confusion in report["confusions"]), mistakes)
        self.assertIn(r"| \<b\>\|", (task.folder / "output/model/README.md").read_text())

    def test_a_stop_changes_nothing_in_the_result(self):
        whole, stopped = (self.classifier(name, LEARNING_RATE="1e-3") for name in ("whole", "stopped"))
        self.finish(whole)
        self.stop(stopped, 17)
        self.finish(stopped)
        self.assertEqual(stopped.report, whole.report)
        curve = {point["step"]: point["value"] for point in whole.report["validation"]["curve"]}
        self.assertEqual(curve[whole.report["deliveredStep"]], max(curve.values()))
        self.assert_loads_with_its_score(stopped)

    def test_two_processes_validate_on_rows_that_have_no_copy_in_training(self):
        rows = texts(40, 1)
        rows += [{**row, "text": f" {row['text'].upper()}"} for row in rows]
        model = save_model(self.folder / "bert", "bert")
        task = Task(self.folder / "task", "text_classifier.py", model, rows, texts(60, 2), LEARNING_RATE="1e-3")
        self.finish(task, processes=2)
        chosen = json.loads(next(task.folder.glob("checkpoints/*/validation.json")).read_text())
        self.assertEqual((len(chosen), len({index % 40 for index in chosen})), (8, 4))
        self.assert_loads_with_its_score(task)

    def test_images_get_a_head_too_which_survives_a_resume(self):
        draw, content, rows, images = random.Random(1), BytesIO(), [], []
        for index in range(60):
            colour = [draw.randint(0, 90) + 160 * (channel == index % 3) for channel in range(3)]
            images.append(Image.new("RGB", (32, 32), tuple(colour)))
            offset = content.tell()
            images[-1].save(content, "png")
            place = {"offset": offset, "size": content.tell() - offset, "hash": index}
            rows.append({"image": f"{index}.png", "label": "rgb"[index % 3], **place})
        path = str(self.folder / "resnet")
        torch.manual_seed(0)
        ResNetModel(ResNetConfig(embedding_size=8, hidden_sizes=[16], depths=[1])).save_pretrained(path)
        ViTImageProcessor(size={"height": 32, "width": 32}).save_pretrained(path)
        task = Task(self.folder / "task", "image_classifier.py", path, rows[:45], rows[45:], LEARNING_RATE="1e-4")
        (task.folder / "data/images.bin").write_bytes(content.getvalue())
        self.stop(task, 3)
        self.finish(task)
        scores = task.report["scores"]
        self.assertEqual((scores["head"]["accuracy"], scores["after"]["accuracy"]), (1, 1))
        guesses = pipeline("image-classification", str(task.folder / "output/model"))(images[45:])
        self.assertEqual([guess[0]["label"] for guess in guesses], [row["label"] for row in rows[45:]])

    def test_without_validation_rows_the_last_step_is_delivered(self):
        task = self.classifier(LEARNING_RATE="1e-3", VALIDATION_PERCENT="0", EPOCHS="1")
        self.finish(task)
        report = task.report
        self.assertEqual((report["rows"]["trained"], report["deliveredStep"], report["steps"]), (120, 15, 15))
        self.assertIn("head", report["scores"])


class Chat(Case):
    def test_the_best_checkpoint_is_delivered_also_after_more_epochs(self):
        task = self.chat(chats(20, 1), LEARNING_RATE="0.03", EPOCHS="30")
        self.finish(task)
        first = task.report
        self.assertLess(first["deliveredStep"], first["steps"], "so few rows are overfitted")
        self.finish(task, EPOCHS="32")
        second = task.report
        self.assertEqual(second["deliveredStep"], min(second["validation"]["curve"], key=lambda p: p["value"])["step"])
        self.assertEqual((second["deliveredStep"], second["scores"]), (first["deliveredStep"], first["scores"]))

    def test_a_base_in_four_bits_trains_resumes_and_gives_an_ordinary_adapter(self):
        task = self.chat(chats(40, 1), LEARNING_RATE="0.01", BITS="4")
        self.stop(task, 3)
        self.assertIn("with 36 rows on 2x", self.finish(task, processes=2))
        self.assertEqual((task.report["verdict"], task.report["inputs"]["bits"]), ("improved", 4))
        path = str(task.folder / "output/model")
        self.assertTrue(pipeline("text-generation", path, tokenizer=path)("abc", max_new_tokens=2))
        quantized = task.report["scores"]["before"]
        self.finish(task, BITS="16", EPOCHS="1")
        self.assertNotEqual(task.report["scores"]["before"], quantized)

    def test_a_template_that_refuses_the_rows_fails_before_the_weights_are_read(self):
        task = self.chat([*chats(20, 1), conversation("q", "A", system="s")], NO_SYSTEM, LEARNING_RATE="0.01")
        (self.folder / "llama/model.safetensors").unlink()
        code, log = task.run()
        self.assertEqual(code, 1)
        self.assertIn("cannot render the rows: System role not supported", log)


@unittest.skipUnless("RELEASED_RECIPES" in os.environ, "needs the git history")
class ReleasedSaves(Case):
    def resume(self, task, rows):
        self.stop(task, 4, recipes=os.environ["RELEASED_RECIPES"])
        self.assertIn(f"Resuming from checkpoint-4, with {rows} rows", self.finish(task))
        self.assertEqual(task.report["deliveredStep"], task.report["steps"])
        self.assertNotIn("validation", task.report)

    def test_a_classifier_continues_on_all_its_rows_and_claims_no_head(self):
        task = self.classifier(LEARNING_RATE="1e-3")
        self.resume(task, 120)
        self.assertEqual(list(task.report["scores"]), ["majority", "before", "after"])
        self.assert_loads_with_its_score(task)

    def test_a_chat_model_continues(self):
        task = self.chat(chats(40, 1), LEARNING_RATE="0.01")
        self.resume(task, 40)
        self.assertEqual(task.report["verdict"], "improved")
