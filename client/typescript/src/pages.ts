import { brand } from './identity';
import type { CallSettings } from './task_types';

export interface PageOptions extends CallSettings {
  /** 1 to 1,000. Default 100. A page may be shorter, even empty, and not the last. */
  pageSize?: number | undefined;
  /** `nextPageToken` of the page before. */
  pageToken?: string | undefined;
}

export interface Page<Item> {
  items: Item[];
  /** Empty: this is the last page. */
  nextPageToken: string;
}

/** A list that comes in pages: `await list` gives one page, `for await (const item of list)` all that follow. */
export class Pages<Item> implements PromiseLike<Page<Item>>, AsyncIterable<Item> {
  static {
    brand(this, 'Pages');
  }

  constructor(
    private readonly options: PageOptions,
    private readonly fetchPage: (options: PageOptions) => Promise<Page<Item>>,
  ) {}

  then<Result = Page<Item>, Failure = never>(
    onPage?: ((page: Page<Item>) => Result | PromiseLike<Result>) | null,
    onError?: ((error: unknown) => Failure | PromiseLike<Failure>) | null,
  ): Promise<Result | Failure> {
    return this.fetchPage(this.options).then(onPage, onError);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Item, void, undefined> {
    let pageToken = this.options.pageToken;
    do {
      const page = await this.fetchPage({ ...this.options, pageToken });
      yield* page.items;
      pageToken = page.nextPageToken;
    } while (pageToken !== '');
  }
}
