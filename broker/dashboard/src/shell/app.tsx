import { useErrorBoundary, useLayoutEffect, useRef } from 'preact/hooks';
import { openAction } from '../actions/action';
import { Empty, Heading, Note } from '../parts/bits';
import { Loading } from '../parts/loading';
import { Ago } from '../parts/time';
import { route } from '../state/route';
import { may, maySomewhere, session } from '../state/session';
import { status } from '../state/status';
import { useStore } from '../state/store';
import { sentence } from '../text/format';
import { ActionDialog } from './action_dialog';
import { ConnectionError } from './connection_error';
import { Keys } from './keys';
import { Menu } from './menu';
import { pageAt } from './pages';
import { SignIn } from './sign_in';
import { Toast } from './toast';

function Stale() {
  const { data, error, overdue, time } = status.value;
  if (!data || !(error ?? overdue)) return null;
  return (
    <div class="banner">
      <b role="alert">{sentence(error?.message ?? 'the broker is responding slowly')}</b> Showing stale data from{' '}
      <Ago time={time} />. Retrying…
    </div>
  );
}

function Page() {
  const { page: path, name, params } = route.value;
  const [fault] = useErrorBoundary() as [unknown, unknown];
  const page = pageAt(path);
  const refusal = (title: string, text: string) => (
    <>
      <Heading title={page?.title ?? 'Not found'} />
      <div class="card">
        <Empty title={title}>{text}</Empty>
      </div>
    </>
  );
  if (fault) return refusal('This page failed to load', fault instanceof Error ? fault.message : '');
  if (!page) return refusal('Page not found', 'Choose a page from the menu.');
  if (!maySomewhere('read')) return refusal('No access', 'You need the read permission on at least one queue.');
  if (page.offered?.() === false) return refusal('Not allowed', 'You do not have permission to view this page.');
  // The audit log also takes patterns, and the broker checks its filter.
  if (params.queue && path !== 'audit' && !may('read', params.queue))
    return refusal('Not allowed', `You need the read permission for queue ${params.queue}.`);
  return <Loading of={status.value}>{(data) => page.draw(data, name)}</Loading>;
}

function Dashboard() {
  const { error, overdue } = useStore(status);
  const { page, name } = useStore(route);
  const main = useRef<HTMLElement>(null);
  const place = `${page}/${name}`;
  const opened = useRef(place);
  useLayoutEffect(() => status.start(), []);
  useLayoutEffect(() => {
    if (opened.current === place) return;
    opened.current = place;
    openAction.set(undefined);
    scrollTo(0, 0);
    main.current?.focus({ preventScroll: true });
  }, [place]);
  return (
    <div class="frame">
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Menu />
      <main ref={main} tabIndex={-1}>
        <Stale />
        <div class={(error ?? overdue) ? 'page stale' : 'page'}>
          {session.value.data?.readOnly && <Note tone="plain">Read-only mode: changes are disabled.</Note>}
          <Page key={place} />
        </div>
        <Toast />
      </main>
      <ActionDialog />
      <Keys />
    </div>
  );
}

export function App() {
  const loaded = useStore(session);
  const { page } = useStore(route);
  useLayoutEffect(() => session.start(), []);
  if (loaded.data === undefined) {
    if (loaded.error) return <ConnectionError error={loaded.error} />;
    return (
      <main class="alone">
        <h1>Penstock</h1>
        <Loading of={loaded}>{() => null}</Loading>
      </main>
    );
  }
  return loaded.data === null || page === 'sign-in' ? <SignIn optional={!!loaded.data} /> : <Dashboard />;
}
