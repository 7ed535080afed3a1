"""Stand-ins for S3, Google Cloud Storage and Azure on 127.0.0.1, as far as backups and the history archive use them.

Requests of S3 are signed with AWS Signature Version 4, those of Azure with Shared Key, and those of Google carry a
token that a signed statement was exchanged for; all are verified. Objects come whole or in parts, have metadata and an
ETag, can be created only if absent, listed and removed. Faults are attributes of the server. Python 3 standard library
only, and openssl for a key.
"""

import base64
import calendar
import hashlib
import hmac
import http.server
import json
import os
import re
import subprocess
import threading
import time
import urllib.parse
from xml.etree import ElementTree

PART_BYTES_MIN = 5 << 20
SKEW_MAX = 15 * 60
SHA256_PREFIX = bytes.fromhex("3031300d060960864801650304020105000420")  # DigestInfo, RFC 8017, section 9.2


class Refused(Exception):
    def __init__(self, status, code, message):
        super().__init__(message)
        self.status, self.code, self.message = status, code, message


class Object:
    def __init__(self, content, headers):
        self.content, self.headers, self.time = content, headers, time.time()
        self.etag = '"%s"' % hashlib.md5(content).hexdigest()


def escaped(text, safe="-_.~"):
    return urllib.parse.quote(text, safe=safe)


def date_of(seconds):
    return time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime(seconds))


class Store:
    """A server with buckets; `objects`: {"bucket/name": Object}."""

    meta_prefix = copy_header = ""
    create_header = ("If-None-Match", "*")
    exists_error = (412, "PreconditionFailed", "At least one of the pre-conditions you specified did not hold")
    no_bucket_error = (404, "NoSuchBucket", "The specified bucket does not exist")
    no_object_error = (404, "NoSuchKey", "The specified key does not exist.")

    def __init__(self, buckets=("backups",)):
        self.buckets, self.objects, self.uploads = set(buckets), {}, {}
        self.requests = []  # "PUT /backups/db.gz?partNumber=1&..."
        self.cut_parts = 0  # so many parts are cut off in their middle
        self.cut_downloads = False  # every download ends in its middle
        self.last_token = None  # a continuation token on the last page of a listing
        self.fault = None  # called with each request; may raise Refused
        self.conditions = "honor"  # of create-if-absent; "ignore" overwrites, "refuse" returns 501
        self.lose_responses = 0  # so many PUT requests take effect, and then their connection is closed
        self.may_list = True  # otherwise listings and missing objects return 403, as in S3 without s3:ListBucket
        self.page_size = 2  # of listings
        self.bytes_per_second = None  # at which bodies are received and sent
        self.lock = threading.Lock()  # makes each request atomic
        self.clock_ahead = 0  # seconds
        self.held = threading.Event()  # while it isn't set, nobody is answered
        self.held.set()
        store = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True  # headers and body are separate writes

            def log_message(self, *_):
                pass

            def handle_any(self):
                store.answer(self)

            do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_any

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.server.handle_error = lambda *_: None  # clients go away
        self.url = "http://127.0.0.1:%d" % self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stop(self):
        self.held.set()
        self.server.shutdown()
        self.server.server_close()

    def names(self, bucket="backups"):
        """Without the short-lived files with which the nodes compare their storage."""
        found = (name for name in list(self.objects) if name.startswith(bucket + "/") and "/.probe-" not in name)
        return sorted(name[len(bucket) + 1 :] for name in found)

    def metadata(self, name, bucket="backups"):
        headers = self.objects[bucket + "/" + name].headers
        return {k[len(self.meta_prefix) :]: v for k, v in headers.items() if k.startswith(self.meta_prefix)}

    def answer(self, request):
        path, _, query = request.path.partition("?")
        arguments = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        self.requests.append(request.command + " " + request.path)
        self.held.wait()
        size = int(request.headers.get("Content-Length") or 0)
        if "partNumber" in arguments and self.cut_parts > 0:
            self.cut_parts -= 1
            request.rfile.read(size // 2)
            request.close_connection = True
            request.connection.close()
            return
        body = b"".join(request.rfile.read(end - begin) for begin, end in self.paced(size))
        if len(body) < size:
            request.close_connection = True
            return
        try:
            status, headers, content = self.serve(request, path, arguments, body)
        except Refused as refusal:
            status, headers = refusal.status, {"Content-Type": "application/xml"}
            content = (
                '<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>%s</Code><Message>%s</Message></Error>'
                % (refusal.code, refusal.message)
            ).encode()
        if request.command == "PUT" and status < 300 and self.lose_responses > 0:
            self.lose_responses -= 1
            request.close_connection = True
            return
        request.send_response(status)
        for name, value in headers.items():
            request.send_header(name, value)
        if "Content-Length" not in headers:
            request.send_header("Content-Length", str(len(content)))
        request.end_headers()
        if request.command == "GET" and "ETag" in headers and self.cut_downloads:
            content, request.close_connection = content[: len(content) // 2], True
        if request.command != "HEAD":
            for begin, end in self.paced(len(content)):
                request.wfile.write(content[begin:end])

    def paced(self, size):
        """Ranges that cover `size` bytes, yielded no faster than `bytes_per_second`."""
        rate = self.bytes_per_second
        step = max(1, rate // 50 if rate else size)
        for begin in range(0, size, step):
            if rate and begin:
                time.sleep(step / rate)
            yield begin, min(size, begin + step)

    def serve(self, request, path, arguments, body):
        self.check(request, path, arguments, body)
        if self.fault:
            self.fault(request)
        with self.lock:
            return self.serve_bucket(request, path, arguments, body)

    def serve_bucket(self, request, path, arguments, body):
        bucket, _, name = urllib.parse.unquote(path[1:]).partition("/")
        if bucket not in self.buckets:
            raise Refused(*self.no_bucket_error)
        key = bucket + "/" + name
        if not self.may_list and request.command in ("GET", "HEAD") and key not in self.objects:
            raise Refused(403, "AccessDenied", "Access Denied")
        if not name:
            return 200, {"Content-Type": "application/xml"}, self.listing(bucket, arguments)
        if "uploads" in arguments or "uploadId" in arguments:
            return self.serve_parts(request, key, arguments, body)
        source = request.headers.get(self.copy_header)
        if source:
            found = self.objects[urllib.parse.unquote(source).lstrip("/")]
            self.objects[key] = Object(found.content, found.headers)
            text = "<CopyObjectResult><ETag>%s</ETag></CopyObjectResult>" % found.etag
            return 200, {"Content-Type": "application/xml"}, text.encode()
        if request.command == "PUT":
            self.check_condition(key, request.headers)
            return self.keep(key, body, request.headers)
        if request.command == "DELETE":
            self.objects.pop(key, None)
            return 204, {}, b""
        if key not in self.objects:
            raise Refused(*self.no_object_error)
        found = self.objects[key]
        headers = dict(found.headers, ETag=found.etag)
        headers["Last-Modified"] = date_of(found.time)
        headers["Content-Length"] = str(len(found.content))
        return 200, headers, found.content

    def check_condition(self, key, headers):
        name, value = self.create_header
        if headers.get(name) != value:
            return
        if self.conditions == "refuse":
            raise Refused(501, "NotImplemented", "A header you provided implies functionality that is not implemented")
        if self.conditions == "honor" and key in self.objects:
            raise Refused(*self.exists_error)

    def keep(self, key, content, headers):
        kept = {k.lower(): v for k, v in headers.items() if k.lower().startswith(self.meta_prefix)}
        kept["content-type"] = headers.get("Content-Type", "")
        self.objects[key] = Object(content, kept)
        return 200, {"ETag": self.objects[key].etag}, b""

    def serve_parts(self, request, key, arguments, body):
        if "uploads" in arguments:
            upload = "upload-%d" % len(self.requests)
            self.uploads[upload] = (key, request.headers, {})
            text = "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>" % upload
            return 200, {"Content-Type": "application/xml"}, text.encode()
        if arguments["uploadId"] not in self.uploads:
            raise Refused(404, "NoSuchUpload", "The specified upload does not exist.")
        _, headers, parts = self.uploads[arguments["uploadId"]]
        if request.command == "PUT":
            parts[int(arguments["partNumber"])] = body
            return 200, {"ETag": '"%s"' % hashlib.md5(body).hexdigest()}, b""
        del self.uploads[arguments["uploadId"]]
        if request.command == "DELETE":
            return 204, {}, b""
        content = []
        wanted = [part for part in ElementTree.fromstring(body) if part.tag.endswith("Part")]
        for part in wanted:
            fields = {field.tag.split("}")[-1]: field.text for field in part}
            piece = parts.get(int(fields["PartNumber"]), b"")
            if fields["ETag"].strip('"') != hashlib.md5(piece).hexdigest():
                raise Refused(400, "InvalidPart", "One or more of the specified parts could not be found.")
            content.append(piece)
        if any(len(piece) < PART_BYTES_MIN for piece in content[:-1]):
            raise Refused(400, "EntityTooSmall", "Your proposed upload is smaller than the minimum allowed size")
        # The rules of Cloudflare R2 and of Azure.
        if len({len(piece) for piece in content[:-1]}) > 1 or not 0 < len(content[-1]) <= len(content[0]):
            raise Refused(400, "InvalidPart", "All non-trailing parts must have the same length, and none be empty.")
        _, answer, _ = self.keep(key, b"".join(content), headers)
        text = "<CompleteMultipartUploadResult><ETag>%s</ETag></CompleteMultipartUploadResult>" % answer["ETag"]
        return 200, {"Content-Type": "application/xml"}, text.encode()

    def listed_names(self, bucket, arguments):
        prefix, delimiter = arguments.get("prefix", ""), arguments.get("delimiter")
        names = [name for name in self.names(bucket) if name.startswith(prefix)]
        if delimiter:
            names = [name for name in names if delimiter not in name[len(prefix) :]]
        return names

    def common_prefixes(self, bucket, arguments):
        prefix, delimiter = arguments.get("prefix", ""), arguments.get("delimiter")
        rests = [name[len(prefix) :] for name in self.names(bucket) if delimiter and name.startswith(prefix)]
        return sorted({prefix + rest.split(delimiter)[0] + delimiter for rest in rests if delimiter in rest})

    def page(self, bucket, arguments, token):
        """Names, and the token of the next page or None. Tokens are names, so removals do not shift the pages."""
        names = [name for name in self.listed_names(bucket, arguments) if name.encode().hex() >= token]
        return names[: self.page_size], names[self.page_size].encode().hex() if len(names) > self.page_size else None

    def listing(self, bucket, arguments):
        """ListObjectsV2, by default two at a time: whoever lists must ask for the next page."""
        names, token = self.page(bucket, arguments, arguments.get("continuation-token", ""))
        out = "<ListBucketResult><IsTruncated>%s</IsTruncated>" % str(bool(token)).lower()
        if token:
            out += "<NextContinuationToken>%s</NextContinuationToken>" % token
        elif self.last_token is not None:
            out += "<NextContinuationToken>%s</NextContinuationToken>" % self.last_token
        for name in names:
            found = self.objects[bucket + "/" + name]
            modified = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(found.time))
            out += "<Contents><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified><ETag>%s</ETag></Contents>" % (
                name,
                len(found.content),
                modified,
                found.etag,
            )
        for name in [] if token else self.common_prefixes(bucket, arguments):
            out += "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>" % name
        return (out + "</ListBucketResult>").encode()

    def check(self, request, path, arguments, body):
        raise NotImplementedError


class S3(Store):
    meta_prefix, copy_header = "x-amz-meta-", "x-amz-copy-source"
    key_id, secret, region = "AKIDEXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", "eu-central-1"

    def check(self, request, path, arguments, body):
        """docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html"""
        headers = {name.lower(): " ".join(value.split()) for name, value in request.headers.items()}
        words = headers.get("authorization", "").replace(",", " ").split()
        if not words or words[0] != "AWS4-HMAC-SHA256":
            raise Refused(403, "AccessDenied", "Access Denied")
        fields = dict(word.split("=", 1) for word in words[1:])
        key_id, date, region, service, end = fields["Credential"].split("/")
        if key_id != self.key_id:
            raise Refused(
                403, "InvalidAccessKeyId", "The AWS Access Key Id you provided does not exist in our records."
            )
        now = headers["x-amz-date"]
        if abs(calendar.timegm(time.strptime(now, "%Y%m%dT%H%M%SZ")) - time.time() - self.clock_ahead) > SKEW_MAX:
            raise Refused(
                403,
                "RequestTimeTooSkewed",
                "The difference between the request time and the current time is too large.",
            )
        if headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest():
            raise Refused(400, "XAmzContentSHA256Mismatch", "The provided hash does not match what was computed.")
        query = "&".join("%s=%s" % pair for pair in sorted((escaped(k), escaped(v)) for k, v in arguments.items()))
        signed = fields["SignedHeaders"].split(";")
        canonical = [request.command, escaped(urllib.parse.unquote(path), "/-_.~"), query]
        canonical += ["%s:%s" % (name, headers.get(name, "")) for name in signed]
        canonical += ["", fields["SignedHeaders"], headers["x-amz-content-sha256"]]
        digest = hashlib.sha256("\n".join(canonical).encode()).hexdigest()
        text = "\n".join(["AWS4-HMAC-SHA256", now, "/".join([date, region, service, end]), digest])
        key = ("AWS4" + self.secret).encode()
        for word in (date, self.region, "s3", "aws4_request"):
            key = hmac.new(key, word.encode(), hashlib.sha256).digest()
        if hmac.new(key, text.encode(), hashlib.sha256).hexdigest() != fields["Signature"]:
            raise Refused(
                403,
                "SignatureDoesNotMatch",
                "The request signature we calculated does not match the signature you provided.",
            )

    def sub(self, **more):
        return dict(
            endpoint=self.url,
            region=self.region,
            access_key_id=self.key_id,
            secret_access_key=self.secret,
            bucket="backups",
            **more
        )


class GoogleStorage(Store):
    meta_prefix, copy_header = "x-goog-meta-", "x-goog-copy-source"
    create_header = ("x-goog-if-generation-match", "0")
    account = "backup@example.iam.gserviceaccount.com"

    def __init__(self, folder, **more):
        super().__init__(**more)
        self.tokens = set()
        self.credentials = os.path.join(folder, "credentials.json")
        key = subprocess.run(
            ["openssl", "genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
            check=True,
            capture_output=True,
        ).stdout
        modulus = subprocess.run(
            ["openssl", "rsa", "-noout", "-modulus"], input=key, check=True, capture_output=True
        ).stdout
        self.modulus = int(modulus.decode().strip().split("=")[1], 16)
        with open(self.credentials, "w", encoding="utf-8") as file:
            json.dump(
                {
                    "type": "service_account",
                    "client_email": self.account,
                    "private_key_id": "1",
                    "private_key": key.decode(),
                    "token_uri": self.url + "/token",
                },
                file,
            )

    def serve(self, request, path, arguments, body):
        if path == "/token":
            return self.exchange(dict(urllib.parse.parse_qsl(body.decode())))
        return super().serve(request, path, arguments, body)

    def exchange(self, form):
        """developers.google.com/identity/protocols/oauth2/service-account#httprest, and RFC 7523"""
        head, claims, signature = (
            base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)) for part in form["assertion"].split(".")
        )
        claims = json.loads(claims)
        opened = pow(int.from_bytes(signature, "big"), 65537, self.modulus).to_bytes(256, "big")
        digest = hashlib.sha256(form["assertion"].rpartition(".")[0].encode()).digest()
        padding = b"\0\1" + b"\xff" * (256 - 3 - len(SHA256_PREFIX) - len(digest)) + b"\0"
        fine = (
            form["grant_type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer"
            and json.loads(head)["alg"] == "RS256"
            and opened == padding + SHA256_PREFIX + digest
            and claims["aud"] == self.url + "/token"
            and claims["scope"] == "https://www.googleapis.com/auth/devstorage.read_write"
            and claims["iss"] == self.account
            and claims["iat"] <= time.time() + 60 < claims["exp"] <= claims["iat"] + 3600
        )
        if not fine:
            error = {"error": "invalid_grant", "error_description": "Invalid JWT Signature."}
            return 400, {"Content-Type": "application/json"}, json.dumps(error).encode()
        token = "token-%d" % len(self.tokens)
        self.tokens.add(token)
        answer = {"access_token": token, "expires_in": 3599, "token_type": "Bearer"}
        return 200, {"Content-Type": "application/json"}, json.dumps(answer).encode()

    def check(self, request, path, arguments, body):
        if request.headers.get("Authorization", "").partition("Bearer ")[2] not in self.tokens:
            raise Refused(401, "AuthenticationRequired", "Authentication required.")

    def sub(self, **more):
        return dict(endpoint=self.url, bucket="backups", credentials_path=self.credentials, **more)


class Azure(Store):
    meta_prefix, copy_header = "x-ms-meta-", "x-ms-copy-source"
    exists_error = (409, "BlobAlreadyExists", "The specified blob already exists.")
    no_bucket_error = (404, "ContainerNotFound", "The specified container does not exist.")
    no_object_error = (404, "BlobNotFound", "The specified blob does not exist.")
    account, key = "example", base64.b64encode(b"the key of a test account").decode()
    signed_headers = (
        "content-encoding content-language content-length content-md5 content-type date if-modified-since if-match "
        "if-none-match if-unmodified-since range"
    ).split()

    def check(self, request, path, arguments, body):
        headers = {name.lower(): value for name, value in request.headers.items()}
        if not body:
            headers.pop("content-length", None)
        lines = [request.command] + [headers.get(name, "") for name in self.signed_headers]
        lines += sorted("%s:%s" % pair for pair in headers.items() if pair[0].startswith("x-ms-"))
        lines += ["/" + self.account + path] + ["%s:%s" % pair for pair in sorted(arguments.items())]
        signature = hmac.digest(base64.b64decode(self.key), "\n".join(lines).encode(), "sha256")
        if headers.get("authorization") != "SharedKey %s:%s" % (self.account, base64.b64encode(signature).decode()):
            raise Refused(403, "AuthenticationFailed", "Server failed to authenticate the request.")

    def serve_bucket(self, request, path, arguments, body):
        key, operation = urllib.parse.unquote(path[1:]), arguments.get("comp")
        if key.partition("/")[0] not in self.buckets:
            raise Refused(*self.no_bucket_error)
        if operation == "batch":
            return self.delete_batch(body)
        if operation == "block":
            self.uploads.setdefault(key, {})[arguments["blockid"]] = body
            return 201, {}, b""
        if operation == "blocklist":
            content = b"".join(self.uploads[key][block.text] for block in ElementTree.fromstring(body))
            del self.uploads[key]
            return self.keep(key, content, request.headers)
        return super().serve_bucket(request, path, arguments, body)

    def delete_batch(self, body):
        out = ""
        for number, path in enumerate(re.findall(r"^DELETE (\S+) HTTP", body.decode(), re.MULTILINE)):
            found = self.objects.pop(urllib.parse.unquote(path).lstrip("/"), None)
            out += "--batch\r\nContent-Type: application/http\r\nContent-ID: %d\r\n\r\n" % number
            out += "HTTP/1.1 %s\r\n\r\n" % ("202 Accepted" if found else "404 The specified blob does not exist.")
        return 202, {"Content-Type": "multipart/mixed; boundary=batch"}, (out + "--batch--\r\n").encode()

    def listing(self, bucket, arguments):
        names, token = self.page(bucket, arguments, arguments.get("marker", ""))
        out = "<EnumerationResults><Blobs>"
        for name in names:
            found = self.objects[bucket + "/" + name]
            out += "<Blob><Name>%s</Name><Properties><Last-Modified>%s</Last-Modified>" % (name, date_of(found.time))
            out += "<Content-Length>%d</Content-Length>" % len(found.content)
            out += "<Content-Type>application/octet-stream</Content-Type></Properties></Blob>"
        for name in [] if token else self.common_prefixes(bucket, arguments):
            out += "<BlobPrefix><Name>%s</Name></BlobPrefix>" % name
        return (out + "</Blobs><NextMarker>%s</NextMarker></EnumerationResults>" % (token or "")).encode()

    def sub(self, **more):
        return dict(endpoint=self.url, account=self.account, access_key=self.key, container="backups", **more)
