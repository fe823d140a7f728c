"""The token services of AWS, Google and Microsoft. Each checks what the real one checks; botocore and google-auth verify the signatures."""

import datetime
import json
import re
import secrets
import time
from dataclasses import dataclass, field
from pathlib import Path

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cryptography.hazmat.primitives import serialization as pem
from cryptography.hazmat.primitives.asymmetric import rsa
from google.auth import jwt
from network import Request, Response

KEY_ID, SECRET, API_KEY = "AKIAMADEUP", "made-up/secret+key", "made-up-api-key"
POD_ROLE, OTHER_ROLE = "arn:aws:iam::111111111111:role/pod", "arn:aws:iam::222222222222:role/models"
GOOGLE = "https://www.googleapis.com/auth/cloud-platform"
RSA_KEY = rsa.generate_private_key(65537, 2048)


@dataclass
class Grant:
    """`scope` is what a bearer token is for; `keys` are those of AWS."""

    scope: str
    expires: float
    keys: Credentials | None = None


@dataclass
class Issuers:
    folder: Path
    lifetime: int = 3600
    is_down: bool = False
    grants: dict[str, Grant] = field(default_factory=lambda: {KEY_ID: Grant("user", float("inf"), Credentials(KEY_ID, SECRET))})

    def environment(self, agent: str) -> dict[str, str]:
        """What the clouds' webhooks and agents give a pod, all at once."""
        self.rotate()
        token, federation = str(self.folder / "token"), self.folder / "federation.json"
        impersonation = "https://iamcredentials.googleapis.com/v1/projects/-/serviceAccounts/edge@p.iam.gserviceaccount.com"
        account = {
            "type": "external_account",
            "audience": "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/cluster",
            "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
            "token_url": "https://sts.googleapis.com/v1/token",
            "service_account_impersonation_url": f"{impersonation}:generateAccessToken",
            "credential_source": {"file": token},
        }
        federation.write_text(json.dumps(account))
        key = RSA_KEY.private_bytes(pem.Encoding.PEM, pem.PrivateFormat.PKCS8, pem.NoEncryption()).decode()
        service_account = {
            "private_key": key,
            "private_key_id": "1",
            "client_email": "edge@p",
            "token_uri": "https://oauth2.googleapis.com/token",
        }
        return {
            "AWS_ROLE_ARN": POD_ROLE,
            "AWS_WEB_IDENTITY_TOKEN_FILE": token,
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://{agent}/v1/credentials",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
            "GCE_METADATA_HOST": agent,
            "GOOGLE_APPLICATION_CREDENTIALS": str(federation),
            "AZURE_TENANT_ID": "tenant",
            "AZURE_CLIENT_ID": "client",
            "AZURE_FEDERATED_TOKEN_FILE": token,
            "SERVICE_ACCOUNT": json.dumps(service_account),
            "SECRET": SECRET,
            "API_KEY": API_KEY,
        }

    def rotate(self) -> None:
        """Replaces the pod's token in one step, as the kubelet does."""
        (self.folder / "next").write_text(f"pod-{secrets.token_hex(8)}")
        (self.folder / "next").replace(self.folder / "token")

    def is_pod(self, token: str | None) -> bool:
        return token == (self.folder / "token").read_text()

    def holder(self, request: Request, service: str = "") -> Grant | None:
        """The grant that authenticates a request, which may have expired."""
        authorization = request.headers["authorization"] or ""
        signed = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(\w+)/\d+/([\w-]+)/.*SignedHeaders=(\S+), ?Signature=(\w+)", authorization)
        if not signed:
            return self.grants.get(authorization.removeprefix("Bearer "))
        key_id, region, names, signature = signed.groups()
        grant = self.grants[key_id]
        again = AWSRequest(
            request.method, f"https://{request.host}{request.path}", {name: request.headers[name] for name in names.split(";")}
        )
        again.data, again.context["timestamp"] = request.body, request.headers["x-amz-date"]
        signer = SigV4Auth(grant.keys, service, region)
        is_right = signature == signer.signature(signer.string_to_sign(again, signer.canonical_request(again)), again)
        has_session = grant.keys is not None and request.headers["x-amz-security-token"] == grant.keys.token
        return grant if is_right and has_session and f".{region}." in request.host else None

    def serve(self, request: Request) -> Response | None:
        """`None` if the request is not for a token."""
        if request.host.startswith("sts.") and "amazonaws" in request.host:
            issue = self._sts
        elif request.path == "/v1/credentials":
            issue = self._pod_identity
        elif re.search(r"(/token|:generateAccessToken)$", request.path):
            issue = self._entra if "microsoft" in request.host else self._google
        else:
            return None
        if self.is_down:
            return Response({"error": "temporarily_unavailable"}, 503)
        return issue(request) or Response({"error": "invalid_grant"}, 400)

    def _expiry(self) -> str:
        return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=self.lifetime)).strftime("%Y-%m-%dT%H:%M:%SZ")

    def _keys(self, role: str) -> dict[str, str]:
        keys = Credentials(f"ASIA{secrets.token_hex(8)}", secrets.token_urlsafe(), f"issued/{secrets.token_hex(8)}+=")
        self.grants[keys.access_key] = Grant(role, time.time() + self.lifetime, keys)
        return {
            "AccessKeyId": keys.access_key,
            "SecretAccessKey": keys.secret_key,
            "SessionToken": keys.token,
            "Expiration": self._expiry(),
        }

    def _token(self, scope: str) -> Response:
        token = f"issued-{secrets.token_hex(8)}"
        self.grants[token] = Grant(scope, time.time() + self.lifetime)
        return Response({"access_token": token, "expires_in": self.lifetime, "token_type": "Bearer"})

    def _sts(self, request: Request) -> Response | None:
        form = request.form()
        if form["Action"] == "AssumeRole":
            is_allowed = self.holder(request, "sts") is not None and (form["RoleArn"], form.get("ExternalId")) == (OTHER_ROLE, "tidegate")
        else:
            is_allowed = self.is_pod(form["WebIdentityToken"]) and form["RoleArn"] == POD_ROLE
        if not is_allowed:
            return None
        keys = "".join(f"<{name}>{value}</{name}>" for name, value in self._keys(form["RoleArn"]).items())
        return Response(
            "<{0}Response><{0}Result><Credentials>{1}</Credentials></{0}Result></{0}Response>".format(form["Action"], keys).encode()
        )

    def _pod_identity(self, request: Request) -> Response | None:
        if not self.is_pod(request.headers["authorization"]):
            return None
        keys = self._keys(POD_ROLE)
        keys["Token"] = keys.pop("SessionToken")
        return Response(keys)

    def _google(self, request: Request) -> Response | None:
        form = request.form()
        if request.host == "oauth2.googleapis.com":
            public = RSA_KEY.public_key().public_bytes(pem.Encoding.PEM, pem.PublicFormat.SubjectPublicKeyInfo)
            claims = jwt.decode(form["assertion"], {"1": public}, audience="https://oauth2.googleapis.com/token", clock_skew_in_seconds=5)
            return self._token(claims["scope"])
        if request.host == "sts.googleapis.com":
            return self._token("federated") if self.is_pod(form["subject_token"]) else None
        if request.host == "iamcredentials.googleapis.com":
            grant = self.holder(request)
            token = self._token(request.json()["scope"][0]).body["access_token"] if grant and grant.scope == "federated" else None
            return Response({"accessToken": token, "expireTime": self._expiry()}) if token else None
        return self._token(GOOGLE) if request.headers["metadata-flavor"] == "Google" else None

    def _entra(self, request: Request) -> Response | None:
        form = request.form()
        is_known = (request.path, form["client_id"], form["grant_type"]) == ("/tenant/oauth2/v2.0/token", "client", "client_credentials")
        is_proven = form.get("client_secret") == SECRET or self.is_pod(form.get("client_assertion"))
        return self._token(form["scope"]) if is_known and is_proven else None
