import encodeQR from "qr";

/** The empty margin that the standard asks for, in modules. */
const QUIET_ZONE = 4;

/** A QR code. It is black on white in both themes, because some scanners read nothing else. */
export function QrCode({ text, label }: { text: string; label: string }) {
  const rows = encodeQR(text, "raw", { border: QUIET_ZONE, ecc: "low" });
  const modules = rows.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : "")));
  return (
    <svg
      role="img"
      aria-label={label}
      viewBox={`0 0 ${rows.length} ${rows.length}`}
      shapeRendering="crispEdges"
    >
      <rect width="100%" height="100%" fill="white" />
      <path d={modules.join("")} fill="black" />
    </svg>
  );
}
