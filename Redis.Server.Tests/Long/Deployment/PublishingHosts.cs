using System.Diagnostics;
using System.Text.Json.Nodes;
using NUnit.Framework;

namespace Redis.Server.Tests.Deployment;

/// <summary>
/// A real registry and stand-ins for the release host and the feed, all on loopback, with TLS and passwords. Commands
/// run in a directory of their own, with a home, a NuGet cache and a store of images that begin empty.
/// </summary>
internal sealed class PublishingHosts : IDisposable
{
    // The bcrypt hash of "registry-token".
    private const string Passwords = "owner:$2b$04$GQK.p4faknYtG7/xjOoA2OFx4HM98bnQQt2yhhWdTRLz61jyYIVVm\n";

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(20);

    private readonly int _port = LoopbackPorts.Next();
    private readonly int _registryPort = LoopbackPorts.Next();
    private readonly int _closedPort = LoopbackPorts.Next();
    private readonly List<ExternalProcess> _servers = [];

    public string Root { get; } = Directory.CreateTempSubdirectory("publishing-").FullName;

    public string ProjectUrl => $"https://127.0.0.1:{_port}/Owner/project";

    public string Feed => $"https://127.0.0.1:{_port}/feed/index.json";

    public string Registry => $"127.0.0.1:{_registryPort}";

    public JsonNode Release => JsonNode.Parse(File.ReadAllText(this["release.json"]))!;

    public string this[params string[] names] => Path.Combine([Root, .. names]);

    public async Task StartAsync()
    {
        await File.WriteAllTextAsync(this["passwords"], Passwords);
        await File.WriteAllTextAsync(this["registry.yml"], $$$"""
            version: 0.1
            storage: {filesystem: {rootdirectory: registry}}
            auth: {htpasswd: {realm: test, path: passwords}}
            http: {addr: "{{{Registry}}}", tls: {certificate: host.crt, key: host.key}}
            """);
        await File.WriteAllTextAsync(this["storage.conf"], $"""
            [storage]
            driver = "vfs"
            graphroot = "{this["images", "root"]}"
            runroot = "{this["images", "run"]}"
            """);
        await OutputAsync("""
            mkdir home
            echo '{"auths": {}}' >home/registry.json
            openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=host -addext subjectAltName=IP:127.0.0.1 \
                -keyout host.key -out host.crt
            """);

        string script = SourceTree.PathOf("Redis.Server.Tests", "Long", "Deployment", "publishing-hosts.py");
        _servers.Add(Start($"exec /usr/bin/python3 '{script}' {_port} . >hosts.log 2>&1"));

        // The registry takes every variable REGISTRY_* for a setting of its own.
        _servers.Add(Start("exec env -u REGISTRY_AUTH_FILE docker-registry serve registry.yml >registry.log 2>&1"));
        await Eventually.TrueAsync("the hosts to listen",
            async () => (await RunAsync($"curl -s {Feed} && curl -s https://{Registry}/v2/")).Code == 0);
    }

    public ExternalProcess Start(string script) => ExternalProcess.StartPiped(Shell(script));

    public Task<(int Code, string Output)> RunAsync(string script) => ExternalProcess.RunAsync(Shell(script), Limit);

    /// <summary>Fails the test unless the script exits with 0.</summary>
    public async Task<string> OutputAsync(string script)
    {
        (int code, string output) = await RunAsync(script);
        Assert.That(code, Is.Zero, $"{script}\n{output}");
        return output.Trim();
    }

    public void Dispose()
    {
        _servers.ForEach(server => server.Dispose());
        Directory.Delete(Root, recursive: true);
    }

    private ProcessStartInfo Shell(string script) => new("bash", ["-e", "-o", "pipefail", "-c", script])
    {
        WorkingDirectory = Root,
        Environment =
        {
            ["PUBLISH_PROJECT_URL"] = ProjectUrl,
            ["PUBLISH_API"] = $"https://127.0.0.1:{_port}/api/repos/Owner/project",
            ["PUBLISH_API_TOKEN"] = "api-token",
            ["PUBLISH_REGISTRY"] = $"{Registry}/Owner",
            ["PUBLISH_REGISTRY_LOGIN"] = "owner:registry-token",
            ["PUBLISH_FEED"] = Feed,
            ["PUBLISH_FEED_KEY"] = "feed-key",

            // A request for any other HTTPS host fails at this proxy.
            ["https_proxy"] = $"http://127.0.0.1:{_closedPort}",
            ["HTTPS_PROXY"] = $"http://127.0.0.1:{_closedPort}",
            ["no_proxy"] = "127.0.0.1",
            ["NO_PROXY"] = "127.0.0.1",
            ["SSL_CERT_FILE"] = this["host.crt"],
            ["CURL_CA_BUNDLE"] = this["host.crt"],

            ["HOME"] = this["home"],
            ["DOTNET_CLI_HOME"] = this["home"],
            ["DOTNET_CLI_TELEMETRY_OPTOUT"] = "1",
            ["DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE"] = "1",
            ["MSBUILDDISABLENODEREUSE"] = "1",
            ["NUGET_PACKAGES"] = this["home", "packages"],
            ["NUGET_CERT_REVOCATION_MODE"] = "offline",
            ["CONTAINERS_STORAGE_CONF"] = this["storage.conf"],
            ["BUILDAH_ISOLATION"] = "chroot",
            ["REGISTRY_AUTH_FILE"] = this["home", "registry.json"],
            ["HELM_REGISTRY_CONFIG"] = this["home", "registry.json"],
        },
    };
}
