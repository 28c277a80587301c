// All that the package has, in one bundle: whoever loads several parts of it gets the same classes.
export * from './index';
export * from './testing';
