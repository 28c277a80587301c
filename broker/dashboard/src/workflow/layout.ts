// A top-down layered layout. Wide layers and long chains collapse into grids, so that 1,000 steps stay readable.

export interface Box {
  kind: 'step' | 'parallel' | 'sequence';
  /** Indexes of steps. */
  steps: number[];
  /** Without those that another source already implies. */
  sources: Box[];
  layer: number;
  /** The horizontal center, in pixels. */
  x: number;
  top: number;
  width: number;
  height: number;
  /** Cells per row of a grid. */
  columns: number;
}

export interface Layout {
  /** In reading order. */
  boxes: Box[];
  width: number;
  height: number;
}

const maxLayerSteps = 6;
const maxChainSteps = 24;
const stepWidth = { min: 120, max: 208 };
const stepHeight = 56;
const columnGap = 16;
const layerGap = 32;
// These match .step-grid in workflow.css.
const cellSize = 16;
const gridFrame = { width: 18, height: 40 };

const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);

function assignLayers(dependencies: number[][]): number[][] {
  const depths: number[] = [];
  const depthOf = (step: number): number =>
    (depths[step] ??= 1 + Math.max(-1, ...(dependencies[step] ?? []).map(depthOf)));
  const layers: number[][] = [];
  for (const step of dependencies.keys()) (layers[depthOf(step)] ??= []).push(step);
  return layers;
}

function createBoxes(stepLayers: number[][], viewWidth: number): Box[][] {
  const layers: Box[][] = [];
  const addLayer = (kind: Box['kind'], groups: number[][]) =>
    layers.push(
      groups.map((steps) => {
        const fitting = Math.floor((viewWidth - gridFrame.width) / cellSize);
        const columns = kind === 'step' ? 1 : Math.max(10, Math.min(steps.length, fitting));
        const gridSize = {
          width: gridFrame.width + cellSize * columns,
          height: gridFrame.height + cellSize * Math.ceil(steps.length / columns),
        };
        const share = Math.floor((viewWidth + columnGap) / groups.length) - columnGap;
        const stepSize = { width: Math.max(stepWidth.min, Math.min(stepWidth.max, share)), height: stepHeight };
        const size = kind === 'step' ? stepSize : gridSize;
        return { kind, steps, sources: [], layer: layers.length, x: 0, top: 0, columns, ...size };
      }),
    );
  let chain: number[] = [];
  const endChain = () => {
    if (chain.length > maxChainSteps) addLayer('sequence', [chain]);
    else for (const step of chain) addLayer('step', [[step]]);
    chain = [];
  };
  for (const steps of stepLayers) {
    if (steps.length === 1) {
      chain.push(...steps);
      continue;
    }
    endChain();
    const wide = steps.length > maxLayerSteps;
    addLayer(wide ? 'parallel' : 'step', wide ? [steps] : steps.map((step) => [step]));
  }
  endChain();
  return layers;
}

/** Sets the sources to the transitive reduction. `boxes` are in topological order. */
function connect(boxes: Box[], dependencies: number[][]): void {
  const owners = new Map(boxes.flatMap(({ steps }, index) => steps.map((step) => [step, index])));
  const ancestors: bigint[] = [];
  for (const [index, box] of boxes.entries()) {
    const direct = new Set(
      box.steps.flatMap((step) => dependencies[step] ?? []).map((step) => owners.get(step) ?? index),
    );
    let reached = 1n << BigInt(index);
    for (const source of [...direct].sort((a, b) => b - a)) {
      if (!boxes[source] || (reached >> BigInt(source)) & 1n) continue;
      box.sources.push(boxes[source]);
      reached |= ancestors[source] ?? 0n;
    }
    ancestors.push(reached);
  }
}

/** Centers boxes below their sources, clear of the edges that cross the layer at the ascending positions `lanes`. */
function placeLayer(layer: Box[], lanes: number[]): void {
  for (const box of layer) box.x = sum(box.sources.map(({ x }) => x)) / Math.max(1, box.sources.length);
  layer.sort((a, b) => a.x - b.x);
  const center = () => sum(layer.map(({ x }) => x)) / layer.length;
  const spread = (shift: number, obstacles: number[]) => {
    let free = -Infinity;
    for (const box of layer) {
      const radius = (box.width + columnGap) / 2;
      box.x = Math.max(box.x + shift, free + radius);
      for (const lane of obstacles) if (Math.abs(lane - box.x) < radius) box.x = lane + radius;
      free = box.x + radius;
    }
  };
  const wanted = center();
  spread(0, []);
  spread(wanted - center(), lanes);
}

/** `dependencies` must be acyclic. Grids are at most `viewWidth` pixels wide. */
export function layOut(dependencies: number[][], viewWidth: number): Layout {
  const layers = createBoxes(assignLayers(dependencies), viewWidth);
  connect(layers.flat(), dependencies);
  const lastTargets = [...new Map(layers.flat().flatMap((box) => box.sources.map((source) => [source, box.layer])))];
  let top = 0;
  for (const [index, layer] of layers.entries()) {
    const lanes = lastTargets.filter(([source, last]) => source.layer < index && index < last).map(([{ x }]) => x);
    lanes.sort((a, b) => a - b);
    placeLayer(layer, lanes);
    for (const box of layer) box.top = top;
    top += Math.max(...layer.map(({ height }) => height)) + layerGap;
  }
  const boxes = layers.flat();
  const left = Math.min(...boxes.map(({ x, width }) => x - width / 2));
  for (const box of boxes) box.x -= left;
  return { boxes, width: Math.max(0, ...boxes.map(({ x, width }) => x + width / 2)), height: top - layerGap };
}

/** An SVG path that runs straight down its lane, bends in the gap above the target, and ends in an arrowhead. */
export function edgePath(source: Box, { x, top }: Box): string {
  const bend = top - layerGap;
  const curve = `C${source.x} ${bend + 20} ${x} ${bend + 4} ${x} ${top - 6}`;
  return `M${source.x} ${source.top + source.height}V${bend}${curve}v5m-4-5l4 5 4-5`;
}
