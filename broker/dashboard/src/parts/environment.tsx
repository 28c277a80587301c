import { environment } from '../state/environment';

/** Black or white, whichever has the higher WCAG contrast on a "#rrggbb" background. */
function textColorOn(background: string): string {
  const channel = (at: number) => {
    const value = parseInt(background.slice(at, at + 2), 16) / 255;
    return value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4;
  };
  return 0.2126 * channel(1) + 0.7152 * channel(3) + 0.0722 * channel(5) > 0.179 ? '#000' : '#fff';
}

export function EnvironmentBadge() {
  const { name, color } = environment;
  if (!name) return null;
  return (
    <span class="environment" style={{ backgroundColor: color, color: textColorOn(color) }}>
      {name}
    </span>
  );
}
