// Light or dark: as the system says, or as the user chose. It isn't a module, so that it runs before anything is shown.

const { style } = document.documentElement
const chosen = localStorage.getItem("theme")
if (chosen) style.colorScheme = chosen

addEventListener("click", ({ target }) => {
  if (!target.closest("#theme")) return
  const now = style.colorScheme || (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light")
  const next = now === "dark" ? "light" : "dark"
  style.colorScheme = next
  localStorage.setItem("theme", next)
})
