declare const PENSTOCK_VERSION: string | undefined;

/** Penstock's, which the build puts in. */
export const version = typeof PENSTOCK_VERSION === 'string' ? PENSTOCK_VERSION : 'development';
