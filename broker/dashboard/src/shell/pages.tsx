// The pages, in the order of the menu.
import type { ComponentChildren } from 'preact';
import { num } from '../api/values';
import { Audit } from '../pages/audit';
import { Backups } from '../pages/backups';
import { Bulk } from '../pages/bulk';
import { Dead } from '../pages/dead';
import { Overview } from '../pages/overview';
import { OneQueue } from '../pages/queue';
import { Queues } from '../pages/queues';
import { OneSchedule, Schedules } from '../pages/schedules';
import { Sources } from '../pages/sources';
import { OneTask } from '../pages/task';
import { Tasks } from '../pages/tasks';
import { OneThrottle, Throttles } from '../pages/throttles';
import { TaskTypes } from '../pages/types';
import { Workers } from '../pages/workers';
import { SearchResults } from '../search/page';
import { route } from '../state/route';
import { may, maySomewhere } from '../state/session';
import { sourcesUsed } from '../state/sources';
import { status, type Status } from '../state/status';

export interface Page {
  path: string;
  title: string;
  /** Typed after "g", it leads here. */
  key: string;
  /** A path of 24 by 24 units. */
  icon: string;
  draw: (status: Status, name: string) => ComponentChildren;
  /** A number beside it in the menu. */
  figure?: (status: Status) => number;
  offered?: () => boolean;
}

const pages: Page[] = [
  {
    ...{ path: '', title: 'Overview', key: 'o', icon: 'M3 12h4l3-8 4 16 3-8h4' },
    draw: (status) => <Overview status={status} />,
    figure: ({ problemCount }) => problemCount,
  },
  {
    ...{ path: 'queues', title: 'Queues', key: 'q', icon: 'M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5' },
    draw: (status, name) => (name ? <OneQueue name={name} status={status} /> : <Queues status={status} />),
    figure: ({ queues }) => queues.length,
  },
  {
    ...{ path: 'tasks', title: 'Tasks', key: 't', icon: 'M9 6h12M9 12h12M9 18h12M4 6h.1M4 12h.1M4 18h.1' },
    draw: (status, id) => (id ? <OneTask id={id} /> : <Tasks status={status} />),
  },
  {
    ...{
      path: 'workflows',
      title: 'Workflows',
      key: 'f',
      icon: 'M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4',
    },
    draw: (status, id) => (id ? <OneTask id={id} /> : <Tasks workflows status={status} />),
  },
  {
    ...{ path: 'types', title: 'Task types', key: 'y', icon: 'M5 20V10M12 20V4M19 20v-7' },
    draw: (status, type) => <TaskTypes {...{ status, type }} />,
  },
  {
    ...{ path: 'dead', title: 'Dead tasks', key: 'd', icon: 'M8 3h8l5 5v8l-5 5H8l-5-5V8zM9 9l6 6M15 9l-6 6' },
    draw: (status) => <Dead status={status} />,
    figure: ({ totals }) => num(totals.dead) + num(totals.deadLettered),
  },
  {
    ...{ path: 'workers', title: 'Workers', key: 'w', icon: 'M3 4h18v7H3zM3 14h18v7H3zM7 7.5h.1M7 17.5h.1' },
    draw: (status) => <Workers status={status} />,
    figure: ({ workers }) => workers.length,
  },
  {
    ...{ path: 'schedules', title: 'Schedules', key: 's', icon: 'M12 3a9 9 0 100 18 9 9 0 000-18M12 7v5l3 2' },
    draw: (_, name) => (name ? <OneSchedule name={name} /> : <Schedules />),
  },
  {
    ...{ path: 'throttles', title: 'Throttles', key: 'h', icon: 'M3 4h18l-7 8v7l-4 2v-9z' },
    draw: (_, name) => (name ? <OneThrottle name={name} /> : <Throttles />),
  },
  {
    ...{ path: 'sources', title: 'Sources', key: 'c', icon: 'M3 12h12M11 8l4 4-4 4M15 4h6v16h-6' },
    draw: () => <Sources />,
    offered: () =>
      route.value.page === 'sources' ||
      !!sourcesUsed.value.data ||
      !!status.value.data?.findings.some(({ kind }) => kind === 'KIND_SOURCE'),
  },
  {
    ...{ path: 'bulk', title: 'Bulk jobs', key: 'b', icon: 'M8 8h13v13H8zM16 8V3H3v13h5' },
    draw: (status) => <Bulk status={status} />,
    figure: ({ broker }) => broker.bulkJobsRunning ?? 0,
  },
  {
    ...{ path: 'backups', title: 'Backups', key: 'u', icon: 'M3 4h18v5H3zM5 9v11h14V9M10 13h4' },
    draw: ({ broker }) => <Backups partitions={broker.cluster?.partitions} />,
    offered: () => may('administer'),
  },
  {
    ...{ path: 'audit', title: 'Audit log', key: 'a', icon: 'M12 3l8 3v6c0 4-3 8-8 9-5-1-8-5-8-9V6zM9 12l2 2 4-4' },
    draw: () => <Audit />,
    offered: () => maySomewhere('operate'),
  },
];

export const offeredPages = (): Page[] => pages.filter((page) => page.offered?.() ?? true);

/** Includes the search results, which are not in the menu. */
export const pageAt = (path: string): Pick<Page, 'title' | 'draw' | 'offered'> | undefined =>
  path === 'search'
    ? { title: 'Search', draw: (status, text) => <SearchResults {...{ status, text }} /> }
    : pages.find((page) => page.path === path);
