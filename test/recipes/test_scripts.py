"""The recipes' scripts on tiny models, without a market. RELEASED_RECIPES is the folder with those of 0.5.0."""

import contextlib
import json
import os
import random
import runpy
import shutil
import sys
import tempfile
import unittest
from io import BytesIO, StringIO
from pathlib import Path

import torch
from PIL import Image
from tiny import CLOSING_TEMPLATE, RECIPES, Task, save_model, tokenizer_of
from transformers import (
    AutoModelForCausalLM,
    AutoModelForSequenceClassification,
    AutoTokenizer,
    ResNetConfig,
    ResNetModel,
    ViTImageProcessor,
    pipeline,
)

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

    def test_images_without_the_damaged_one_get_a_head_too_which_survives_a_resume(self):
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
        content.seek(41)  # into the pixels of the first image
        content.write(bytes(20))
        (task.folder / "data/images.bin").write_bytes(content.getvalue())
        self.stop(task, 3)
        self.finish(task)
        self.assertEqual((task.report["damaged"], (task.folder / "damaged.txt").read_text()), (1, "0.png\n"))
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
        (task.folder / "usage.py").write_text(os.environ["FOUR_BIT_USAGE"])
        with contextlib.chdir(path):
            printed = runpy.run_path(str(task.folder / "usage.py"))
        layers = printed["model"].model.modules()
        states = [layer.weight.quant_state for layer in layers if type(layer).__module__ == "bitsandbytes.nn.modules"]
        self.assertEqual({(state.quant_type, state.nested) for state in states}, {("nf4", True)})
        self.assertTrue(printed["model"].model.active_adapters())
        quantized = task.report["scores"]["before"]
        self.finish(task, BITS="16", EPOCHS="1")
        self.assertNotEqual(task.report["scores"]["before"], quantized)

    def test_sample_answers_outlast_a_stop_outside_of_the_checkpoints(self):
        task = self.chat(chats(40, 1), LEARNING_RATE="0.01")
        self.stop(task, 3)
        self.finish(task)
        answers = [sample["before"] for sample in json.loads((task.folder / "samples.json").read_text())]
        self.assertTrue(all(answers), answers)
        for path in task.folder.glob("checkpoints/**/*.json"):
            self.assertNotIn(json.dumps(answers[0]), path.read_text(), path)

    def test_plain_text_is_learned_and_the_printed_lines_continue_it(self):
        train, test = ([{"text": row["text"]} for row in texts(count, seed)] for count, seed in ((40, 1), (6, 2)))
        task = Task(self.folder / "task", "chat.py", save_model(self.folder / "llama", "llama"), train, test)
        self.finish(task, LEARNING_RATE="0.01")
        self.assertEqual((task.report["kind"], task.report["verdict"]), ("text", "improved"))
        (task.folder / "usage.py").write_text(os.environ["TEXT_USAGE"])
        with contextlib.chdir(task.folder / "output/model"), contextlib.redirect_stdout(StringIO()) as printed:
            runpy.run_path(str(task.folder / "usage.py"))
        self.assertRegex(printed.getvalue(), "'generated_text': .The.")

    def test_a_template_that_refuses_the_rows_fails_before_the_weights_are_read(self):
        task = self.chat([*chats(20, 1), conversation("q", "A", system="s")], NO_SYSTEM, LEARNING_RATE="0.01")
        (self.folder / "llama/model.safetensors").unlink()
        code, log = task.run()
        self.assertEqual(code, 1)
        self.assertIn("cannot render the rows: System role not supported", log)


def edit_model(path, dtype=torch.float32, **factors):
    """Multiplies the weights whose names contain a keyword."""
    model = AutoModelForCausalLM.from_pretrained(path)
    for name, weight in model.named_parameters():
        weight.data *= next((factor for part, factor in factors.items() if part in name), 1)
    model.to(dtype).save_pretrained(path)


def as_on_an_older_card():
    sys.modules["precision"].FASTEST = torch.float16


class HonestScores(Case):
    def test_held_out_inputs_are_not_trained_on_also_after_a_resume(self):
        copies = [{**row, "text": row["text"].upper()} for row in texts(60, 2)[:20]]
        model = save_model(self.folder / "bert", "bert")
        rows = copies[:10] + texts(120, 1) + copies[10:]
        task = Task(self.folder / "task", "text_classifier.py", model, rows, texts(60, 2), LEARNING_RATE="1e-3")
        self.stop(task, 3)
        self.finish(task)
        clean = self.classifier("clean", LEARNING_RATE="1e-3")
        self.finish(clean)
        self.assertEqual(task.report, clean.report)

    def test_long_texts_are_read_whole_and_few_at_a_time(self):
        def limit_tokens():
            def check(module, inputs):
                assert not isinstance(module, torch.nn.Embedding) or inputs[0].numel() <= 4096

            torch.nn.modules.module.register_module_forward_pre_hook(check)

        train, test = ([{**row, "text": "0" * 1000 + row["text"]} for row in texts(16, seed)] for seed in (1, 2))
        model = save_model(self.folder / "neox", "gpt_neox")
        task = Task(self.folder / "task", "text_classifier.py", model, train, test, LEARNING_RATE="1e-3", EPOCHS="1")
        self.finish(task, before=limit_tokens, MAX_LENGTH="1024")
        self.assertEqual((task.report["rows"]["truncated"], task.report["inputs"]["maxLength"]), (0, 1024))

    def test_long_steps_show_their_progress(self):
        log = self.finish(
            self.classifier(LEARNING_RATE="1e-3", EPOCHS="1"),
            before=lambda: setattr(sys.modules["progress"], "EVERY_SECONDS", 0),
        )
        for step in ("Counting tokens", "Reading the rows", "Fitting the head", "Scoring the held-out rows"):
            self.assertRegex(log, rf"(?m)^{step} \(.+\)\.$")


class Precision(Case):
    def test_only_a_model_that_overflows_float16_gets_float32(self):
        task = self.chat(chats(20, 1), LEARNING_RATE="0.01", EPOCHS="1")
        self.assertNotIn("overflows", self.finish(task, before=as_on_an_older_card))
        edit_model(self.folder / "llama", up_proj=1e3, down_proj=1e5)
        self.assertIn("overflows float16", self.finish(task, before=as_on_an_older_card, DATA_VERSION="2"))
        self.assertLess(task.report["scores"]["after"]["loss"], 10)
        code, log, _ = task.export(before=as_on_an_older_card)
        self.assertEqual((code, "overflows float16" in log), (0, True), log)

    def test_a_classifier_is_tried_too(self):
        task = self.classifier(LEARNING_RATE="1e-3", EPOCHS="1")
        model = AutoModelForSequenceClassification.from_pretrained(self.folder / "bert").base_model
        model.encoder.layer[0].intermediate.dense.weight.data *= 1e6
        model.save_pretrained(self.folder / "bert")
        self.assertIn("overflows float16", self.finish(task, before=as_on_an_older_card))

    def test_a_training_without_finite_weights_stops_early_and_fails(self):
        task = self.chat(chats(40, 1), LEARNING_RATE="1e30", EPOCHS="100")
        code, log = task.run()
        self.assertEqual(code, 1)
        self.assertIn("ended at step 15, because its loss stayed infinite or NaN", log)
        self.assertFalse((task.folder / "output").exists())
        self.assertEqual(task.run(EPOCHS="1", VALIDATION_PERCENT="0")[0], 1, "even if it is over before that")

    def test_a_classifier_that_diverges_stops_early_and_delivers_its_head(self):
        task = self.classifier(LEARNING_RATE="1e30", EPOCHS="100")
        self.finish(task, processes=2)
        self.assertEqual((task.report["divergedStep"], task.report["deliveredStep"]), (15, 0))
        self.assert_loads_with_its_score(task)


class EarlierModel(Case):
    def january(self):
        task = self.classifier("january", LEARNING_RATE="1e-3")
        self.finish(task)
        return task

    def february(self, january, rows, test, labels):
        task = Task(self.folder / "february", "text_classifier.py", "", rows, test, LEARNING_RATE="1e-4")
        return task.start_from(january.folder / "output/model", labels=labels)

    def test_a_classifier_starts_with_its_earlier_score_whatever_the_order_of_its_labels(self):
        january = self.january()
        february = self.february(january, texts(60, 3), texts(60, 2), list(reversed(LABELS)))
        self.stop(february, 3)
        self.finish(february)
        self.assertEqual(february.report["scores"]["before"], january.report["scores"]["after"])
        self.assert_loads_with_its_score(february)

    def test_it_learns_a_new_label_and_keeps_one_that_the_rows_lack(self):
        def new(seed):
            return [
                {"text": row["text"].translate(str.maketrans("abcdefghi", "123456789")), "label": "new"}
                for row in texts(30, seed)
            ]

        def known(seed):
            return [row for row in texts(60, seed) if row["label"] != "<b>|z"]

        january = self.january()
        february = self.february(january, known(3) + new(3), known(2) + new(2), ["new", *LABELS])
        self.finish(february)
        scores = february.report["scores"]
        self.assertGreater(scores["after"]["accuracy"], scores["before"]["accuracy"] + 0.25)
        absent = [row["text"] for row in texts(60, 2) if row["label"] == "<b>|z"]
        guesses = pipeline("text-classification", str(february.folder / "output/model"))(absent)
        self.assertGreater(sum(guess["label"] == "<b>|z" for guess in guesses), len(absent) / 3)

    def test_an_adapter_goes_on_from_its_earlier_loss(self):
        january = self.chat(chats(40, 1), LEARNING_RATE="0.01")
        self.finish(january)
        february = Task(self.folder / "next", "chat.py", january.env["MODEL"], chats(40, 3), chats(6, 2))
        self.finish(february.start_from(january.folder / "output/model", needs_base=True), LEARNING_RATE="0.003")
        scores = february.report["scores"]
        self.assertEqual(scores["before"], january.report["scores"]["after"])
        self.assertLess(scores["after"]["loss"], scores["before"]["loss"])

    def test_the_result_of_a_local_language_model_stands_alone(self):
        source = Path(save_model(self.folder / "llama", "llama"))
        losses = []
        for name in ("first", "second"):
            task = Task(self.folder / name, "chat.py", "", chats(40, 1), chats(6, 2), LEARNING_RATE="0.01")
            self.finish(task.start_from(source))
            shutil.rmtree(task.folder / "start-model")
            source = task.folder / "output/model"
            losses += task.report["scores"].values()
        self.assertEqual(losses[1], losses[2])
        code, log, _ = task.export()
        self.assertEqual(code, 0, log)
        tokens = torch.tensor([[1, 20, 21]])
        loaded = pipeline("text-generation", str(source), tokenizer=str(source)).model
        merged = AutoModelForCausalLM.from_pretrained(task.folder / "output/export")
        torch.testing.assert_close(loaded(tokens).logits, merged(tokens).logits, atol=1e-4, rtol=0)


def with_limit_on_the_loss(limit):
    def patch():
        import fidelity

        def agree(tuned, exported, _):
            return max(abs(new - old) for old, new in zip(tuned.losses, exported.losses)) < limit

        fidelity.scores_agree = agree

    return patch


class Export(Case):
    def tuned(self, template=CLOSING_TEMPLATE, **env):
        task = self.chat(chats(40, 1), template, LEARNING_RATE="0.01", **env)
        edit_model(self.folder / "llama", torch.bfloat16)
        self.finish(task)
        return task

    def test_more_bits_are_tried_and_an_export_that_still_differs_fails(self):
        task = self.tuned()
        code, log, report = task.export(before=with_limit_on_the_loss(2e-5))
        self.assertEqual((code, report["verdict"]), (0, "same"), log)
        self.assertRegex(log, "(?s)Trying f16.*Trying f32")
        self.assertEqual(json.loads((task.folder / "output/export/config.json").read_text())["dtype"], "float32")
        code, log, report = task.export(before=with_limit_on_the_loss(0))
        self.assertEqual((code, report["verdict"]), (1, "different"), log)
        exported = {path.name for path in task.folder.glob("output/export/*")}
        self.assertLess({"README.md", "config.json", "model.safetensors", "chat_template.jinja"}, exported)

    def test_an_adapter_of_four_bits_is_merged_into_the_weights_that_it_was_trained_on(self):
        code, log, _ = self.tuned(BITS="4").export(before=with_limit_on_the_loss(0.005))
        self.assertEqual(code, 0, log)

    def test_the_exported_template_never_thinks(self):
        task = self.tuned(CLOSING_TEMPLATE + "{{ '<think>' if enable_thinking is not false else '' }}")
        self.assertEqual(task.export()[0], 0)
        tokenizer = AutoTokenizer.from_pretrained(task.folder / "output/export")
        for arguments in ({}, {"enable_thinking": True}):
            turns = conversation("q")["messages"]
            text = tokenizer.apply_chat_template(turns, tokenize=False, add_generation_prompt=True, **arguments)
            self.assertEqual(text, "<|user|>q<|end|>\n<|assistant|>")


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
