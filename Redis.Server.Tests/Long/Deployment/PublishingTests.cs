using System.Diagnostics;
using System.IO.Compression;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Core.Tests.Packages;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Deployment;

/// <summary>
/// .ci/publish.sh publishes this build on loopback, in several runs of which the first ones fail. Each thing is then
/// installed with the commands of the release's text. Only linux-x64 has real files; the other platforms are stand-ins.
/// </summary>
[Category("Long")]
[Category("Nightly")]
[Platform("Linux")]
[NonParallelizable] // ToolPackageTests packs the same project
internal sealed class PublishingTests
{
    private static readonly string Version = ServerVersion.Text;
    private static readonly string Script = SourceTree.PathOf(".ci", "publish.sh");
    private static readonly string Publish = $"'{Script}' release . v{Version}";
    private static readonly string[] Packages =
    [
        "Raft.Core", "Raft.Storage", "Raft.Storage.AspNetCore", "redis-raft-server", "RedisOnRaft.StackExchange.Redis",
    ];

    private PublishingHosts _hosts = null!;
    private string _firstChecksum = "";

    private string Text => (string)_hosts.Release["body"]!;

    private string Image => $"{_hosts.Registry}/owner/redis-on-raft:{Version}";

    private string Downloads => $"{_hosts.ProjectUrl}/releases/download/v{Version}";

    [OneTimeSetUp]
    public async Task PublishAsync()
    {
        string images = Environment.GetEnvironmentVariable("REDIS_RAFT_IMAGES") ?? "";
        if (images.Length == 0 || ServerProcess.Published is null)
            Assert.Ignore("REDIS_RAFT_IMAGES or REDIS_RAFT_SERVER is not set: see .ci/checks.sh.");

        _hosts = new PublishingHosts();
        await _hosts.StartAsync();
        await BuildAsync(Path.GetDirectoryName(ServerProcess.Published)!);
        await AssertRefusedAsync(Publish, "linux-x64 has not started");
        await StartOnPlatformsAsync(images);

        await AssertRefusedAsync($"PUBLISH_FEED_KEY=expired {Publish}", "Check that the key has not expired");
        await _hosts.OutputAsync("printf Raft.Storage >reserved");
        await AssertRefusedAsync(Publish, "The feed does not list Raft.Storage");
        Assert.That(await _hosts.OutputAsync($"curl -fsS -u owner:registry-token https://{_hosts.Registry}/v2/_catalog"),
            Is.EqualTo("""{"repositories":[]}"""));

        await _hosts.OutputAsync("rm reserved; printf linux-x64 >fault");
        await AssertRefusedAsync(Publish, "502");
        Assert.That((bool)_hosts.Release["draft"]!, Is.True);

        await _hosts.OutputAsync($"rm fault; {Publish}");
        Assert.That(Text, Does.Contain("has started: linux-x64.\n"));

        await PublishAnotherBuildWithArm64Async();
        await _hosts.OutputAsync($"skopeo login --username owner --password registry-token {_hosts.Registry}");
    }

    [OneTimeTearDown]
    public void Stop() => _hosts?.Dispose();

    [Test]
    public async Task TheFiles_AreThoseThatHaveStarted_AndKeepTheirFirstBytes()
    {
        string[] archives = [$"{NameOf("linux-arm64")}.tar.gz", $"{NameOf("linux-x64")}.tar.gz"];

        string sums = await _hosts.OutputAsync($"""
            mkdir files; cd files
            curl -fsSO {Downloads}/SHA256SUMS
            for name in $(cut -c 67- SHA256SUMS); do curl -fsSO {Downloads}/$name; done
            sha256sum --check --quiet SHA256SUMS
            cat SHA256SUMS
            """);

        Assert.That(sums.Split('\n').Select(line => line[66..]),
            Is.EquivalentTo(Packages.Select(package => $"{package}.{Version}.nupkg").Concat(archives)));
        Assert.That(sums, Does.Contain(_firstChecksum));
        Assert.That(await File.ReadAllTextAsync(_hosts["requests.log"]), Does.Not.Match("osx-arm64|win-x64"));
        Assert.That(Text, Does.Contain("has started: linux-x64 linux-arm64.\n"));
    }

    [Test]
    public async Task TheText_IsTheSectionOfTheChangelog_WithAbsoluteLinks()
    {
        string changelog = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "changelog.md"));
        string section = changelog.Split($"\n## {Version}\n")[1].Split("\n## ")[0];
        string changes = Text.Split("\n## Changes\n")[1];

        Assert.That(WordsOf(changes), Is.Not.Empty.And.EqualTo(WordsOf(section)));
        Assert.That(Regex.Count(changes, @"^(- |#)", RegexOptions.Multiline),
            Is.EqualTo(Regex.Count(section, @"^(- |#)", RegexOptions.Multiline)));
        AssertLinksResolve(changes);

        static string[] WordsOf(string text) =>
            Regex.Replace(text, @"\]\([^)]*\)", "]").Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);
    }

    [Test]
    public Task TheArchive_RunsACluster() => AssertRunsAClusterAsync(CommandsWith("tar xzf"));

    [Test]
    public Task TheTool_RunsACluster() =>
        AssertRunsAClusterAsync($"PATH=$HOME/.dotnet/tools:$PATH\n{CommandsWith("dotnet tool install")}");

    [Test]
    public async Task TheLibrary_IsAddedToAProgram()
    {
        string dependencies = Environment.GetEnvironmentVariable("NUGET_PACKAGES")
            ?? Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");
        Directory.CreateDirectory(_hosts["counter"]);
        await File.WriteAllTextAsync(_hosts["counter", "nuget.config"], $"""
            <configuration>
              <packageSources>
                <clear /><add key="feed" value="{_hosts.Feed}" /><add key="others" value="{dependencies}" />
              </packageSources>
              <packageSourceMapping>
                <packageSource key="feed"><package pattern="Raft.*" /></packageSource>
                <packageSource key="others"><package pattern="*" /></packageSource>
              </packageSourceMapping>
            </configuration>
            """);

        await _hosts.OutputAsync($"""
            cd counter
            dotnet new console --no-restore
            cp '{SourceTree.PathOf("docs", "examples", "NetworkCounter", "NetworkCounter.cs")}' Program.cs
            {CommandsWith("dotnet add package Raft.Storage")}
            dotnet build --no-restore --disable-build-servers --output built
            """);

        Assert.That(_hosts["counter", "built", "Raft.Core.dll"], Does.Exist);
    }

    [TestCaseSource(nameof(Packages))]
    public async Task APackage_NamesTheProject_AndItsPageLinksToTheTag(string name)
    {
        string file = $"{name}.{Version}.nupkg";
        await _hosts.OutputAsync($"curl -fsSO {Downloads}/{file}");
        await ZipFile.ExtractToDirectoryAsync(_hosts[file], _hosts[name]);

        Assert.That(await File.ReadAllTextAsync(_hosts[name, $"{name}.nuspec"]),
            Does.Contain($"<projectUrl>{_hosts.ProjectUrl}</projectUrl>"));
        string page = await File.ReadAllTextAsync(_hosts[name, "README.md"]);
        AssertLinksResolve(page);
        (string project, string root) = name switch
        {
            "redis-raft-server" => ("Redis.Server", ".."),
            "Raft.Storage.AspNetCore" => ("Raft.Storage/AspNetCore", "../.."),
            "RedisOnRaft.StackExchange.Redis" => ("Redis.Server/InProcess", "../.."),
            _ => (name, ".."),
        };
        Assert.That(page.Replace($"{_hosts.ProjectUrl}/blob/v{Version}", root, StringComparison.Ordinal).Trim(),
            Is.EqualTo((await File.ReadAllTextAsync(SourceTree.PathOf(project, "README.md"))).Trim()));
    }

    [TestCase("")]
    [TestCase("-standalone")]
    public async Task AnImage_IsForBothProcessors(string suffix) => Assert.That(
        await _hosts.OutputAsync($"skopeo inspect --raw docker://{Image}{suffix} | jq -c '[.manifests[].platform[]]'"),
        Is.EqualTo("""["amd64","linux","arm64","linux"]"""));

    [Test]
    public async Task TheStandaloneImage_Serves()
    {
        int port = LoopbackPorts.Next();
        string image = CommandsWith("docker run").Split(' ')[^1];
        string container = await _hosts.OutputAsync($"buildah from --quiet {image}");

        using Process buildah = StartServer(
            $"buildah run {container} -- entrypoint.sh redis-server --bind 127.0.0.1 --port {port}", port);
        await AssertServesAsync(buildah, port);

        // The container's process would outlive buildah.
        await _hosts.OutputAsync($"redis-cli -p {port} shutdown");
        await Eventually.TrueAsync("the node to stop", () => Task.FromResult(buildah.HasExited));
    }

    [Test]
    public async Task TheChart_NamesAnImage_WithTheProgramAndItsNotices()
    {
        string install = CommandsWith("helm install");
        string rendered = await _hosts.OutputAsync(install.Replace("install", "template", StringComparison.Ordinal));
        Assert.That(rendered, Does.Contain($"image: {Image}\n"));

        string container = await _hosts.OutputAsync($"buildah from --quiet {Image}");

        Assert.That(await _hosts.OutputAsync($"buildah run {container} -- redis-raft-server --version"),
            Does.Contain($" v={Version} "));
        Assert.That(await _hosts.OutputAsync($"buildah run {container} -- sh -c 'cat /usr/share/doc/redis-on-raft/*'"),
            Does.Contain(await TextOfAsync("LICENSE")).And.Contain(await TextOfAsync("THIRD-PARTY-NOTICES"))
                .And.Contain(await TextOfAsync("dotnet-notices.txt")));
        Assert.That(await _hosts.OutputAsync($"skopeo inspect --config --raw docker://{Image}"),
            Does.Contain("health-check.sh").And.Contain(_hosts.ProjectUrl));

        async Task<string> TextOfAsync(string file) =>
            (await File.ReadAllTextAsync(_hosts[NameOf("linux-x64"), file])).ReplaceLineEndings("\n").Trim();
    }

    [TestCase("PUBLISH_PROJECT_URL")]
    [TestCase("PUBLISH_API")]
    [TestCase("PUBLISH_API_TOKEN")]
    [TestCase("PUBLISH_REGISTRY")]
    [TestCase("PUBLISH_REGISTRY_LOGIN")]
    [TestCase("PUBLISH_FEED")]
    [TestCase("PUBLISH_FEED_KEY")]
    public Task AMissingSetting_HasNoDefault(string name) =>
        AssertRefusedAsync($"{name}= {Publish}", $"{name} is not set");

    [Test]
    public Task ARegistryWithoutAHost_IsRefused() =>
        AssertRefusedAsync($"PUBLISH_REGISTRY=owner {Publish}", "must name a host");

    [Test]
    public Task TheTagOfAnotherVersion_IsRefused() => AssertRefusedAsync($"'{Script}' release . v0.1.0", "The tag is");

    [Test]
    public Task AnotherCommit_DoesNotContinueTheRelease() => AssertRefusedAsync($"""
        git init --quiet other
        git -C other -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty --message other
        GIT_DIR=$PWD/other/.git {Publish}
        """, "was begun from another commit");

    private static string NameOf(string platform) => $"redis-raft-server-{Version}-{platform}";

    private static string StartOn(string platform) => $"'{Script}' start . {platform} {LoopbackPorts.Next()}";

    private static async Task<bool> RunsScriptAsync(int port)
    {
        try
        {
            using TestClient client = await TestClient.ConnectAsync(port);
            return await client.AskAsync("EVAL", "return redis.call('SET', KEYS[1], 'v')", "1", "key") == "+OK";
        }
        catch (Exception exception) when (exception is SocketException or IOException)
        {
            return false;
        }
    }

    private async Task BuildAsync(string unpacked)
    {
        foreach (string project in (string[])["Raft.Core", "Raft.Storage", "Redis.Server", "Redis.Server/InProcess"])
        {
            await DotNetCli.RunInSourcesAsync(SourceTree.Root, "dotnet", "pack", project, "--no-build",
                "-c", DotNetCli.Configuration, "-o", _hosts["release"], "-p:IsRelease=true",
                $"-p:PUBLISH_PROJECT_URL={_hosts.ProjectUrl}", $"-p:NuspecOutputPath={_hosts["manifests"]}/");
        }

        await _hosts.OutputAsync($$"""
            name=redis-raft-server-{{Version}}
            mkdir $name-{linux-x64,linux-arm64,osx-arm64}
            cp -a '{{unpacked}}'/{redis-raft-server,LICENSE,THIRD-PARTY-NOTICES,dotnet-notices.txt,docs} $name-linux-x64
            printf '#!/bin/sh\nexec "%s" "$@"\n' '{{ServerProcess.Published}}' >$name-linux-arm64/redis-raft-server
            printf '#!/bin/sh\nexit 1\n' >$name-osx-arm64/redis-raft-server
            chmod +x $name-*/redis-raft-server
            for folder in $name-*; do tar c $folder | gzip -1 >release/$folder.tar.gz; done
            echo built >release/$name-win-x64.zip
            cd release; sha256sum * >SHA256SUMS
            """);
        _firstChecksum = await _hosts.OutputAsync("grep linux-x64 release/SHA256SUMS");
    }

    /// <summary>The program for macOS fails, and the record for Windows is that of another build.</summary>
    private async Task StartOnPlatformsAsync(string images)
    {
        await _hosts.OutputAsync($"""
            {StartOn("linux-x64")}
            sed 's|{_hosts["images"]}|{images}|' storage.conf >base.conf
            CONTAINERS_STORAGE_CONF=$PWD/base.conf '{Script}' images . linux-x64
            cp started/linux-x64.sha256 started/win-x64.sha256
            """);
        await AssertRefusedAsync(StartOn("osx-arm64"), "osx-arm64 has not started");
    }

    /// <summary>As when the whole workflow runs again: the archive has other bytes, and one more has started.</summary>
    private async Task PublishAnotherBuildWithArm64Async()
    {
        await _hosts.OutputAsync($"""
            gzip </dev/null >>release/{NameOf("linux-x64")}.tar.gz
            (cd release; sha256sum *.* >SHA256SUMS)
            {StartOn("linux-x64")}
            {StartOn("linux-arm64")}
            """);
        await AssertRefusedAsync(Publish, "The image node for linux-arm64 is missing");

        await _hosts.OutputAsync($"""
            container=$(buildah from --arch arm64 scratch)
            buildah copy $container {NameOf("linux-arm64")} /usr/local/bin
            buildah config --arch arm64 $container
            for target in node standalone; do
                buildah commit --format docker $container docker-archive:started/linux-arm64.$target.tar
            done
            {Publish}
            """);
    }

    private string CommandsWith(string part) =>
        Text.Split("```").Where((_, index) => index % 2 == 1)
            .First(block => block.Contains(part, StringComparison.Ordinal)).Trim();

    private void AssertLinksResolve(string markdown)
    {
        string tag = $"{_hosts.ProjectUrl}/blob/v{Version}/";
        string[] links = [.. Regex.Matches(markdown, @"\]\(([^)#]*)").Select(link => link.Groups[1].Value)];
        Assert.That(links, Is.Not.Empty.And.All.StartWith("https://"));
        foreach (string link in links.Where(link => link.StartsWith(tag, StringComparison.Ordinal)))
            Assert.That(SourceTree.PathOf(link[tag.Length..]), Does.Exist);
    }

    private async Task AssertRunsAClusterAsync(string commands)
    {
        int port = FreePorts.Next(3);
        using Process cluster = StartServer($"cd $(mktemp -d -p .)\n{commands} --port {port}", port + 2);
        await AssertServesAsync(cluster, port + 2);
    }

    private ExternalProcess StartServer(string commands, int port) =>
        _hosts.Start($"exec >{_hosts[$"{port}.log"]} 2>&1\n{commands}");

    private Task AssertServesAsync(Process server, int port) =>
        Eventually.TrueAsync("the reply of a script", async () => server.HasExited
            ? throw new InvalidOperationException(await File.ReadAllTextAsync(_hosts[$"{port}.log"]))
            : await RunsScriptAsync(port), 4 * Eventually.Limit);

    private async Task AssertRefusedAsync(string script, string reason)
    {
        (int code, string output) = await _hosts.RunAsync(script);
        Assert.That(code, Is.Not.Zero, output);
        Assert.That(output, Does.Contain(reason), output);
    }
}
