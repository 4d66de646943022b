"""Takes a picture of the view Workers of a busy service, with its running jobs.

See scripts/page_picture.
"""

import io
import json
import os
import shutil
import sys
from pathlib import Path

import httpx
from PIL import Image
from playwright.sync_api import ViewportSize, expect, sync_playwright

PICTURE = Path(__file__).parents[2] / "docs/images/workers.png"

address = sys.argv[1].rstrip("/") if len(sys.argv) > 1 else "http://localhost:3000"
token = os.environ.get("TOKEN") or sys.exit("Set TOKEN to an admin's token or API key.")
response = httpx.get(f"{address}/api/v1/overview", headers={"Authorization": f"Bearer {token}"}, timeout=30)
if not response.is_success:
    sys.exit(f"The service refuses the overview: {response.text}")
session = {"key": token} if token.startswith("ipk_") else {"tokens": json.dumps({"access": token, "until": 2**53})}

with sync_playwright() as playwright:
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    browser = playwright.chromium.launch(executable_path=program, chromium_sandbox=False)
    page = browser.new_page(viewport=ViewportSize(width=1240, height=700), color_scheme="light", device_scale_factor=2)
    page.add_init_script(f"for (const entry of Object.entries({json.dumps(session)})) sessionStorage.setItem(...entry)")
    page.goto(f"{address}/?view=workers")
    expect(page.locator("#workers.loaded")).to_be_visible(timeout=60_000)
    page.locator("#jobs-running").click()
    expect(page.locator("#job-list li").first).to_be_visible(timeout=60_000)
    taken = Image.open(io.BytesIO(page.screenshot(full_page=True))).convert("RGB")
    browser.close()
taken.save(PICTURE, optimize=True)
