// Runs the programs for other platforms under emulation.

Task("Wine")
    .Description("Publishes the server for win-x64 and runs a cluster of it under Wine; skipped without Wine.")
    .WithCriteria(() => IsRunningOnLinux() && Context.Tools.Resolve("wine") is not null, "Wine is not installed")
    .IsDependentOn("Build")
    .Does(() =>
{
    // As a folder, because Wine 8 cannot map assemblies out of a single file. Lua is embedded as in the single file.
    var output = MakeAbsolute(artifacts + Directory("wine"));
    DeletePublishLocks();
    DotNetPublish("Redis.Server/Redis.Server.csproj", new DotNetPublishSettings
    {
        Configuration = configuration,
        Runtime = "win-x64",
        SelfContained = true,
        OutputDirectory = output.Combine("server"),
        ArgumentCustomization = arguments => arguments
            .Append("--artifacts-path").AppendQuoted(output.Combine("build").FullPath)
            .Append("-p:IsOneFile=true -p:NuGetLockFilePath=obj/publish.lock.json"),
    });
    DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~WineTests",
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["REDIS_RAFT_WINDOWS_SERVER"] = output.CombineWithFilePath("server/Redis.Server.exe").FullPath,
        },
    });
});

Task("Arm64")
    .Description("Makes the archive for linux-arm64 and runs its program under qemu beside two nodes of this build; "
        + "--qemu=PROGRAM, --sysroot=DIRECTORY with the arm64 libraries.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var qemu = Argument("qemu", Context.Tools.Resolve("qemu-aarch64")?.FullPath)
        ?? throw new CakeException("qemu-aarch64 is not installed: see docs/internals/development.md.");
    var directory = MakeAbsolute(artifacts + Directory("arm64"));
    CleanDirectory(directory);
    Unpack(directory.FullPath, "linux-arm64");
    DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~Arm64Tests",
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["REDIS_RAFT_ARM64_SERVER"] = directory.CombineWithFilePath("redis-raft-server").FullPath,
            ["REDIS_RAFT_QEMU"] = qemu.Contains('/') ? MakeAbsolute(File(qemu)).FullPath : qemu,
            ["QEMU_LD_PREFIX"] = MakeAbsolute(Directory(Argument("sysroot", "/"))).FullPath,
            ["TEST_TIMEOUT"] = "300",
        },
    });
});
