"""A real mail server, aiosmtpd, that keeps what it accepts."""

# aiosmtpd chooses the names of its hooks.
# ruff: noqa: N802

import base64
import email
import email.policy
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from email.message import EmailMessage
from pathlib import Path
from typing import Any, Literal, cast

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session

SENDER, PASSWORD, ACCESS_TOKEN, UNKNOWN = "tidegate@example.org", "of-the-mailbox", "for-the-mailbox", "nobody@example.org"


class Mailbox:
    def __init__(self, url: str) -> None:
        self.url = url
        self.messages: list[EmailMessage] = []

    def subjects(self, recipient: str) -> list[str]:
        return [message["subject"] for message in self.messages if message["to"] == recipient]

    async def handle_RCPT(self, _server: SMTP, _session: Session, envelope: Envelope, address: str, _options: list[str]) -> str:
        if address == UNKNOWN:
            return "550 5.1.1 No such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server: SMTP, _session: Session, envelope: Envelope) -> str:
        message = cast(EmailMessage, email.message_from_bytes(envelope.original_content or b"", policy=email.policy.default))
        assert envelope.rcpt_tos == [message["to"]]
        self.messages.append(message)
        return "250 OK"

    async def auth_XOAUTH2(self, _server: SMTP, arguments: list[str]) -> AuthResult:
        expected = f"user={SENDER}\x01auth=Bearer {ACCESS_TOKEN}\x01\x01"
        return AuthResult(success=base64.b64decode(arguments[1]).decode() == expected, handled=False)


def check_password(_server: SMTP, _session: Session, _envelope: Envelope, _mechanism: str, login: LoginPassword) -> AuthResult:
    return AuthResult(success=login == (SENDER.encode(), PASSWORD.encode()), handled=False)


@contextmanager
def mail_server(folder: Path, security: Literal["starttls", "tls", "none"]) -> Iterator[Mailbox]:
    """Its certificate is `mail.pem` in the folder. With STARTTLS, it demands a sign-in."""
    if not (folder / "mail.pem").exists():
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout mail.key -out mail.pem -subj /CN=mail"
        extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE"]
        subprocess.run([*command.split(), *extensions], cwd=folder, check=True, capture_output=True)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(folder / "mail.pem", folder / "mail.key")
    options: dict[str, dict[str, Any]] = {
        "starttls": {"tls_context": context, "require_starttls": True, "auth_required": True, "authenticator": check_password},
        "tls": {"ssl_context": context},
        "none": {},
    }
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    mailbox = Mailbox(f"{'smtps' if security == 'tls' else 'smtp'}://127.0.0.1:{port}")
    controller = Controller(mailbox, hostname="127.0.0.1", port=port, server_hostname="mail", **options[security])
    controller.start()
    try:
        yield mailbox
    finally:
        controller.stop()
