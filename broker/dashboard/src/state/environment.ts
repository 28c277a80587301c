// Options that the broker writes into the page, so they need no token.
const meta = (name: string) => document.querySelector<HTMLMetaElement>(`meta[name="${name}"]`)?.content;

export const environment = {
  /** Empty if the option is not set. */
  name: meta('penstock-environment') ?? '',
  /** Always "#rrggbb". */
  color: meta('penstock-environment-color') ?? '#57606a',
  /** The template of web.task_link. Empty if the option is not set. */
  taskLink: meta('penstock-task-link') ?? '',
};
