// Where pictures belong after their folder was renamed, and the words for where they are.

import { folderOf, openFolder } from "./folders.js"

/**
 * @typedef {{ owner: string, from: string, to: string }} Rename `from` and `to` are key prefixes.
 * @typedef {(owner: string, key: string) => string} Follow
 */

/**
 * The renames that were made on this page and not undone, the oldest first.
 * @type {Set<Rename>}
 */
const renames = new Set()

/** @param {Rename} rename */
export const rememberRename = (rename) => renames.add(rename)

/** @param {Rename} rename */
export const forgetRename = (rename) => renames.delete(rename)

/**
 * For work that may be finished later. Returns a function that applies all renames from now on to a key or a folder.
 * @returns {Follow}
 */
export function followRenames() {
  const earlier = new Set(renames)
  return (owner, key) => {
    let followed = key
    for (const rename of renames.difference(earlier)) {
      if (rename.owner === owner && followed.startsWith(rename.from)) followed = rename.to + followed.slice(rename.from.length)
    }
    return followed
  }
}

/** @param {string} folder */
export const theFolder = (folder) => `the folder “${folder.slice(0, -1)}”`

/**
 * Names the folder that holds all these keys. Returns "" if that is the open one, or if they share none.
 * @param {string[]} keys
 */
export function whereAre(keys) {
  let folder = folderOf(keys[0] ?? "")
  while (!keys.every((key) => key.startsWith(folder))) folder = folderOf(folder.slice(0, -1))
  if (!folder || folder === openFolder()) return ""
  return `${keys.length === 1 ? "It is" : "They are"} in ${theFolder(folder)}.`
}
