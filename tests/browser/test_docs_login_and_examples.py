"""Logging in at /docs."""

from playwright.sync_api import expect

from tests.browser.other_views import STOP_ANIMATIONS


def open_docs(page, url):
    page.goto(f"{url}/docs")
    page.evaluate(STOP_ANIMATIONS)


def sign_in(window, password):
    window.get_by_label("Username").fill("user")
    window.get_by_label("Password").fill(password)
    window.get_by_role("button", name="Sign in").click()


def test_the_docs_log_in_at_the_loopback_address_after_a_wrong_password(page, stack):
    url = stack.url.replace("localhost", "127.0.0.1")
    open_docs(page, url)
    page.get_by_role("button", name="Authorize", exact=True).click()
    login = page.locator(".auth-container", has_text="authorizationCode")
    with page.expect_popup() as opened:
        login.get_by_role("button", name="Apply given OAuth2 credentials").first.click()

    sign_in(opened.value, "wrong")
    expect(opened.value.get_by_role("alert")).to_have_text("The username or the password is wrong.")
    with page.expect_request("**/token") as exchange:
        sign_in(opened.value, "password")

    assert exchange.value.url.startswith(url)
    expect(login.get_by_role("heading", name="Authorized").first).to_be_visible()


def test_the_password_form_shows_a_refusal_and_then_logs_in_at_the_loopback_address(page, stack):
    open_docs(page, stack.url.replace("localhost", "127.0.0.1"))
    page.get_by_role("button", name="Authorize", exact=True).click()
    login = page.locator(".auth-container", has_text="realm (OAuth2, password)").last
    login.get_by_label("username:").fill("user")
    login.get_by_label("password:").fill("wrong")
    apply = login.get_by_role("button", name="Apply given OAuth2 credentials")

    apply.click()

    expect(login.locator(".errors")).to_contain_text("Invalid user credentials")
    login.get_by_label("password:").fill("password")
    apply.click()
    expect(login.get_by_role("heading", name="Authorized")).to_be_visible()
