import styles from "./model-choices.module.css";
import { SUGGESTED_MODELS } from "./suggested-models.ts";

interface Props {
  readonly recipe: string;
  readonly chosen: string | undefined;
  readonly onChoose: (model: string) => void;
}

/** Buttons that fill in the base model. */
export function ModelChoices({ recipe, chosen, onChoose }: Props) {
  return (
    <ul className={styles.models} aria-label="Suggested models">
      {Object.entries(SUGGESTED_MODELS[recipe] ?? {}).map(([model, about]) => (
        <li key={model}>
          <button type="button" aria-pressed={model === chosen} onClick={() => onChoose(model)}>
            <strong>{about}</strong> <span className="muted">{model.split("/")[1]}</span>
          </button>
        </li>
      ))}
    </ul>
  );
}
