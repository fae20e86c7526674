import type { MarketNode } from "@dekuper/client/internal/market";
import type { PresenceState } from "../peers/presence.ts";
import styles from "./topology.module.css";

const WIDTH = 420;
const HEIGHT = 260;
const CENTRE = { x: WIDTH / 2, y: HEIGHT / 2 };
const MAX_SHOWN_NODES = 24;
const MAX_NAME_LENGTH = 16;

const truncateName = ([...letters]: string): string =>
  letters.length > MAX_NAME_LENGTH ? `${letters.slice(0, MAX_NAME_LENGTH - 1).join("")}…` : letters.join("");

/** A diagram with this browser at the centre and the providers around it. Solid lines mark the providers that are online. */
export function Topology({
  nodes = [],
  peers,
}: {
  nodes: readonly MarketNode[] | undefined;
  peers: PresenceState;
}) {
  const shown = nodes.slice(0, MAX_SHOWN_NODES);
  const online = nodes.filter(({ address }) => peers.presence.has(address)).length;
  return (
    <figure className={styles.figure}>
      <svg
        viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
        role="img"
        aria-label={`${online} of ${nodes.length} providers are online.`}
        className={styles.svg}
      >
        <ellipse className={styles.orbit} cx={CENTRE.x} cy={CENTRE.y} rx="150" ry="92" />
        {shown.map(({ address }, index) => {
          const at = positionOnEllipse(index, shown.length);
          return (
            <line
              key={address}
              className={styles.link}
              data-connected={peers.presence.has(address)}
              x1={CENTRE.x}
              y1={CENTRE.y}
              x2={at.x}
              y2={at.y}
            />
          );
        })}
        {shown.map(({ address, offer }, index) => (
          <Peer
            key={address}
            at={positionOnEllipse(index, shown.length)}
            name={shown.length <= 8 ? truncateName(offer?.name ?? address) : undefined}
            alive={peers.presence.has(address)}
            beat={peers.presence.get(address)?.heartbeat.seq}
          />
        ))}
        <rect className={styles.self} x={CENTRE.x - 46} y={CENTRE.y - 15} width="92" height="30" rx="15" />
        <text className={styles.selfName} x={CENTRE.x} y={CENTRE.y + 4}>
          This browser
        </text>
      </svg>
      <figcaption className={styles.caption}>
        {describeOnlineCount(online, nodes.length, peers.hasListened || peers.isCutOff)}
      </figcaption>
    </figure>
  );
}

function Peer(props: {
  at: { x: number; y: number };
  name: string | undefined;
  alive: boolean;
  beat: number | undefined;
}) {
  return (
    <g>
      {props.alive && (
        <circle key={props.beat} className={styles.beat} cx={props.at.x} cy={props.at.y} r="8" />
      )}
      <circle className={styles.peer} data-alive={props.alive} cx={props.at.x} cy={props.at.y} r="8" />
      {props.name !== undefined && (
        <text className={styles.name} x={props.at.x} y={props.at.y + (props.at.y < CENTRE.y ? -16 : 26)}>
          {props.name}
        </text>
      )}
    </g>
  );
}

function positionOnEllipse(index: number, count: number): { x: number; y: number } {
  const angle = (2 * Math.PI * index) / Math.max(count, 1) - Math.PI / (count <= 2 ? 1.2 : 2);
  return {
    x: Math.round(CENTRE.x + 150 * Math.cos(angle)),
    y: Math.round(CENTRE.y + 92 * Math.sin(angle)),
  };
}

function describeOnlineCount(online: number, all: number, hasWaited: boolean): string {
  if (online === 0) return hasWaited ? "No provider answers" : "Connecting to providers";
  return `${online} of ${all} online`;
}
