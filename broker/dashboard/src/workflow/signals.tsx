import { useState } from 'preact/hooks';
import type { GetWorkflowResponseUnreadSignal as Signal } from '../gen/api';
import { Card } from '../parts/bits';
import { Table, type Column } from '../parts/table';
import { Ago } from '../parts/time';
import { ValueCard, ValuePreview } from './values';

/** Signals have no ID, and several with one name can arrive at the same time. */
function idOf(signal: Signal, signals: Signal[]): string {
  const simultaneous = signals.filter(({ name, sendTime }) => name === signal.name && sendTime === signal.sendTime);
  return [signal.name, signal.sendTime, simultaneous.indexOf(signal)].join(' ');
}

export function UnreadSignals({ taskId, signals }: { taskId: string; signals: Signal[] }) {
  const [selectedId, select] = useState<string>();
  const selectedIn = (list: Signal[] = []) =>
    selectedId ? list.find((signal) => idOf(signal, list) === selectedId) : undefined;
  const { name = '', value } = selectedIn(signals) ?? {};
  const columns: Column<Signal>[] = [
    { title: 'Signal', cell: (signal) => signal.name },
    { title: 'Value', kind: 'text', cell: (signal) => <ValuePreview value={signal.value} /> },
    { title: 'Sender', cell: ({ sender }) => sender },
    { title: 'Sent', cell: ({ sendTime }) => <Ago time={sendTime} /> },
    {
      title: 'Actions',
      kind: 'buttons',
      cell: (signal) =>
        !!signal.value?.size && (
          <button type="button" onClick={() => select(idOf(signal, signals))}>
            View value
          </button>
        ),
    },
  ];
  return (
    <>
      <Card title="Unread signals">
        <Table
          label="Unread signals"
          columns={columns}
          rows={signals}
          id={(signal) => signals.indexOf(signal)}
          pageSize={10}
        />
      </Card>
      {value && (
        <ValueCard
          key={selectedId}
          title={`Value of unread signal ${name}`}
          select={({ unreadSignals }) => selectedIn(unreadSignals)?.value}
          {...{ taskId, name, value }}
        />
      )}
    </>
  );
}
