import { defaultKeymap, history, historyKeymap, indentWithTab } from "@codemirror/commands";
import { python } from "@codemirror/lang-python";
import { yaml } from "@codemirror/lang-yaml";
import { HighlightStyle, indentUnit, syntaxHighlighting } from "@codemirror/language";
import { Transaction } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { useEffect, useEffectEvent, useRef } from "react";

const colours = HighlightStyle.define([
  { tag: tags.keyword, color: "var(--violet)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warning)" },
  { tag: tags.comment, color: "var(--text-muted)" },
  { tag: [tags.function(tags.variableName), tags.definition(tags.propertyName)], color: "var(--info)" },
]);

const theme = EditorView.theme({
  "&": { height: "100%", fontSize: "var(--size-mono)" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--font-mono)", lineHeight: "1.6" },
  ".cm-content": { caretColor: "var(--text)", padding: "0.5rem 0" },
  ".cm-gutters": {
    border: "none",
    padding: "0 0.25rem",
    background: "var(--surface)",
    color: "var(--text-muted)",
  },
});

/** Edits a file, and fills its parent. Tab indents; after Escape it leaves. */
export function CodeEditor({
  path,
  text,
  onChange,
}: {
  path: string;
  text: string;
  onChange: (text: string) => void;
}) {
  const parent = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(null);
  const changed = useEffectEvent(onChange);
  useEffect(() => {
    const view = new EditorView({
      parent: parent.current as HTMLElement,
      extensions: [
        [lineNumbers(), history(), theme, syntaxHighlighting(colours)],
        keymap.of([...defaultKeymap, ...historyKeymap, indentWithTab]),
        path.endsWith(".py")
          ? [python(), indentUnit.of("    ")]
          : /\.(ya?ml|ipynb)$/.test(path)
            ? yaml()
            : [],
        EditorView.contentAttributes.of({ "aria-label": path, tabindex: "0" }),
        EditorView.updateListener.of(({ docChanged, transactions, state }) => {
          if (docChanged && !transactions.some((one) => one.annotation(Transaction.remote)))
            changed(state.doc.toString());
        }),
      ],
    });
    editor.current = view;
    return () => view.destroy();
  }, [path]);
  useEffect(() => {
    const view = editor.current;
    if (view === null || view.state.doc.eq(view.state.toText(text))) return;
    view.dispatch({
      changes: { from: 0, to: view.state.doc.length, insert: text },
      annotations: [Transaction.remote.of(true), Transaction.addToHistory.of(false)],
    });
  });
  return <div ref={parent} style={{ height: "100%" }} />;
}
