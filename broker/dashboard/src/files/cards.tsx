import type { Task, TaskFile } from '../gen/api';
import { Card } from '../parts/bits';
import { Table, type Column } from '../parts/table';
import { size } from '../text/format';

const columnsFor = (taskId: string, input: boolean): Column<TaskFile>[] => [
  {
    title: 'Name',
    kind: 'text',
    cell: ({ name = '' }) => (
      <a href={`tasks/${encodeURIComponent(taskId)}/files/${encodeURIComponent(name)}?input=${input}`} download>
        {name}
      </a>
    ),
  },
  { title: 'Content type', kind: 'text', cell: (file) => file.contentType },
  { title: 'Size', kind: 'number', cell: (file) => size(file.size) },
];

export function Files({ task: { taskId = '', files: outputs, spec } }: { task: Task }) {
  const card = (title: string, files: TaskFile[] | undefined, input: boolean) =>
    files && (
      <Card title={title}>
        <Table label={title} columns={columnsFor(taskId, input)} rows={files} id={({ name }) => name} />
      </Card>
    );
  return (
    <>
      {card('Output files', outputs, false)}
      {card('Input files', spec?.files, true)}
    </>
  );
}
