// The server's programs and archives.

using System.IO.Compression;
using System.Security.Cryptography;

var platforms = Argument("platforms", "linux-x64,linux-arm64,osx-arm64,win-x64").Split(',');

// ELF's e_machine, Mach-O's cputype, the machine of a PE header.
string PlatformOf(byte[] program) => BitConverter.ToUInt32(program) switch
{
    0x464C457F => BitConverter.ToUInt16(program, 18) switch
    {
        62 => "linux-x64",
        183 => "linux-arm64",
        _ => "another Linux",
    },
    0xFEEDFACF => BitConverter.ToUInt32(program, 4) == 0x0100000C ? "osx-arm64" : "osx-x64",
    uint dos when (ushort)dos == 0x5A4D =>
        BitConverter.ToUInt16(program, BitConverter.ToInt32(program, 60) + 4) == 0x8664 ? "win-x64" : "another Windows",
    _ => "no program",
};

// Checks that the program embeds the script engine's native library for this platform, exactly as packaged.
void CheckProgram(string platform, byte[] program)
{
    if (PlatformOf(program) is var built && built != platform)
        throw new CakeException($"This is a program for {built}, not for {platform}.");
    var version = XmlPeek("Directory.Packages.props", "/Project/ItemGroup/PackageVersion[@Include='KeraLua']/@Version");
    var runtime = platform.StartsWith("osx") ? "osx" : platform;
    var libraries = System.IO.Path.Combine(NuGetPackages(), "keralua", version, "runtimes", runtime, "native");
    var library = System.IO.Directory.GetFiles(libraries).Single();
    if (program.AsSpan().IndexOf(System.IO.File.ReadAllBytes(library)) < 0)
        throw new CakeException($"The file for {platform} lacks {library}.");
}

string Checksum(string file)
{
    var hash = SHA256.HashData(System.IO.File.ReadAllBytes(file));
    return $"{Convert.ToHexStringLower(hash)}  {System.IO.Path.GetFileName(file)}\n";
}

// NuGet refuses an old one in a project that no longer uses lock files.
void DeletePublishLocks() => DeleteFiles("{Raft.Core,Raft.Storage,Redis.Server}/**/obj/publish.lock.json");

// linux-x64 is a single file that includes the JIT. linux-x64-native is compiled ahead of time, which needs a machine
// of that platform with a C linker.
const string NativeSuffix = "-native";

bool IsNative(string platform) => platform.EndsWith(NativeSuffix);

string RuntimeOf(string platform) => IsNative(platform) ? platform[..^NativeSuffix.Length] : platform;

void PublishServers(IEnumerable<string> names)
{
    foreach (var platform in names)
    {
        // Use a separate, clean directory: the regular build must stay unchanged, and code precompiled with other
        // settings is not detected as stale.
        var build = MakeAbsolute(artifacts + Directory("published-build"));
        CleanDirectory(build);
        var output = artifacts + Directory("publish") + Directory(platform);
        CleanDirectory(output);
        DeletePublishLocks();
        // The lock files describe the portable build; a published platform adds its runtime, which is not recorded.
        DotNetPublish("Redis.Server/Redis.Server.csproj", new DotNetPublishSettings
        {
            Configuration = configuration,
            Runtime = RuntimeOf(platform),
            SelfContained = true,
            OutputDirectory = output,
            ArgumentCustomization = arguments => arguments
                .Append("--artifacts-path").AppendQuoted(build.FullPath)
                .Append(IsNative(platform)
                    ? "-p:PublishAot=true"
                    : "-p:PublishSingleFile=true -p:PublishReadyToRun=true -p:DebugType=embedded")
                .Append("-p:GenerateDocumentationFile=false -p:NuGetLockFilePath=obj/publish.lock.json"),
        });
        var suffix = platform.StartsWith("win") ? ".exe" : "";
        var program = output + File($"redis-raft-server{suffix}");
        MoveFile(output + File($"Redis.Server{suffix}"), program);
        CheckProgram(RuntimeOf(platform), System.IO.File.ReadAllBytes(program));
        System.IO.File.WriteAllText($"{program}.sha256", Checksum(program));
        Information($"{program}: {new System.IO.FileInfo(program).Length / (1 << 20)} MiB");
    }
}

// Creates one archive per platform, with the program and its supporting files, and checksums of all release files.
void MakeRelease(IEnumerable<string> names)
{
    PublishServers(names);
    var release = artifacts + Directory("release");
    CleanDirectory(release);
    var version = XmlPeek("Directory.Build.props", "/Project/PropertyGroup/VersionPrefix");
    foreach (var platform in names)
    {
        var name = $"redis-raft-server-{version}-{platform}";
        var content = artifacts + Directory("content") + Directory(name);
        CleanDirectory(content);
        CopyFiles($"{artifacts}/publish/{platform}/redis-raft-server*", content);
        DeleteFiles($"{content}/*.sha256");
        CopyFiles(new FilePath[] { "LICENSE", "THIRD-PARTY-NOTICES" }, content);
        var runtime = IsNative(platform) ? $"nativeaot.{RuntimeOf(platform)}" : platform;
        var notices = GetFiles($"{NuGetPackages()}/microsoft.netcore.app.runtime.{runtime}/*/THIRD-PARTY-NOTICES.TXT");
        var newest = notices.MaxBy(file => Version.Parse(file.GetDirectory().GetDirectoryName().Split('-')[0]));
        CopyFile(newest, content + File("dotnet-notices.txt"));
        CopyDirectory("docs/deploy", content + Directory("docs/deploy"));
        if (platform.StartsWith("win"))
        {
            ZipFile.CreateFromDirectory(content, release + File($"{name}.zip"),
                CompressionLevel.Optimal, includeBaseDirectory: true);
        }
        else
        {
            using var archive = new GZipStream(
                System.IO.File.Create(release + File($"{name}.tar.gz")), CompressionLevel.Optimal);
            // A tar file keeps who may execute what.
            System.Formats.Tar.TarFile.CreateFromDirectory(content, archive, includeBaseDirectory: true);
        }
    }
    CopyFiles($"{artifacts}/packages/*.{version}.*nupkg", release);
    var files = GetFiles($"{release}/*").Select(file => file.FullPath).Order(StringComparer.Ordinal).ToArray();
    System.IO.File.WriteAllText(release + File("SHA256SUMS"), string.Concat(files.Select(Checksum)));
    foreach (var file in files) Information($"{file}: {new System.IO.FileInfo(file).Length / (1 << 20)} MiB");
}

// Unpacks the release as a user would.
void Unpack(string directory, string platform = "linux-x64")
{
    MakeRelease([platform]);
    var release = artifacts + Directory("release");
    Call(release, "sha256sum", "--check --ignore-missing SHA256SUMS");
    EnsureDirectoryExists(directory);
    var archive = GetFiles($"{release}/*-{platform}.tar.gz").Single().GetFilename();
    Call(release, "tar", $"xzf {archive} --strip-components=1 -C \"{MakeAbsolute(Directory(directory))}\"");
}

Task("Publish")
    .Description("Makes self-contained single-file servers in artifacts/publish; "
        + "--platforms=linux-x64,linux-x64-native,...")
    .Does(() => PublishServers(platforms));

Task("Release")
    .Description("Builds the release in artifacts/release: one archive per platform with the sample files, the "
        + "packages, SHA256SUMS; --platforms=linux-x64,...")
    .IsDependentOn("Pack")
    .Does(() => MakeRelease(platforms));

Task("Unpack")
    .Description("Makes the archive for linux-x64, compares its checksum and unpacks it: --to=DIRECTORY.")
    .IsDependentOn("Pack")
    .Does(() => Unpack(Argument<string>("to")));

Task("PublishCheck")
    .Description("Unpacks the archive for linux-x64 elsewhere and runs tests of real processes with it, without "
        + "DOTNET_ROOT.")
    .IsDependentOn("Pack")
    .Does(() =>
{
    var elsewhere = System.IO.Directory.CreateTempSubdirectory("published-").FullName;
    Unpack(elsewhere);
    string[] tests = ["PublishedProgramTests", "BootstrapTests", "ServiceTests", "ContainerTests", "ProcessTests",
        "DeploymentTests", "WalkTests", "ScriptClusterTests"];
    DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = string.Join('|', tests.Select(test => $"FullyQualifiedName~{test}")),
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["REDIS_RAFT_SERVER"] = System.IO.Path.Combine(elsewhere, "redis-raft-server"),
        },
    });
    System.IO.Directory.Delete(elsewhere, recursive: true);
});
