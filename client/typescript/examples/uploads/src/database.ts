import pg from 'pg';

export interface Upload {
  id: string;
  state: 'pending' | 'done' | 'failed';
  taskId: string | null;
  error: string | null;
  review: 'approved' | 'expired' | null;
}

const connectionString = process.env.DATABASE_URL;
if (!connectionString) throw new Error('set DATABASE_URL to the URL of a PostgreSQL database');

export const pool = new pg.Pool({ connectionString, connectionTimeoutMillis: 10_000 });
// A database restart breaks idle connections. Without a listener, that error would end the process.
pool.on('error', (error) => console.error(`idle database connection lost: ${error.message}`));

const columns = 'id, state, task_id AS "taskId", error, review';

/** Stores an upload, or finds it if the request is a retry. Returns undefined if the id has different content. */
export async function saveUpload(id: string, content: string): Promise<Upload | undefined> {
  await pool.query('INSERT INTO uploads (id, content) VALUES ($1, $2) ON CONFLICT DO NOTHING', [id, content]);
  const { rows } = await pool.query<Upload>(`SELECT ${columns} FROM uploads WHERE id = $1 AND content = $2`, [
    id,
    content,
  ]);
  return rows[0];
}

export async function findUpload(id: string): Promise<Upload | undefined> {
  return (await pool.query<Upload>(`SELECT ${columns} FROM uploads WHERE id = $1`, [id])).rows[0];
}

export async function pendingUploads(): Promise<Upload[]> {
  return (await pool.query<Upload>(`SELECT ${columns} FROM uploads WHERE state = 'pending'`)).rows;
}

export async function failUpload(id: string, error: string): Promise<void> {
  await pool.query("UPDATE uploads SET state = 'failed', error = $2 WHERE id = $1 AND state = 'pending'", [id, error]);
}
