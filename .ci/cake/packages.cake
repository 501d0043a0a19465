// The NuGet packages, and their public API.

Task("Pack")
    .Description("Makes the NuGet packages in artifacts/packages: Raft.Core, Raft.Storage, the server as a tool, and "
        + "RedisOnRaft.StackExchange.Redis.")
    .IsDependentOn("Build")
    .Does(() =>
{
    CleanDirectory(artifacts + Directory("packages")); // a stale package is not always rebuilt
    foreach (var project in new[] { "Raft.Core", "Raft.Storage", "Redis.Server", "Redis.Server/InProcess" })
    {
        DotNetPack(project, new DotNetPackSettings
        {
            Configuration = configuration,
            NoBuild = true,
            OutputDirectory = artifacts + Directory("packages"),
            ArgumentCustomization = arguments => arguments.Append("-p:IsRelease=true"),
        });
    }
});

string ReleasedConstant(string name) => System.IO.File.ReadAllText("Raft.Core.Tests/Support/Released.cs")
    .Split($" string {name} = ")[1].Split(';')[0].Trim('"');

Task("ApiCompatibility")
    .Description("Validates that the packages break no public API of the previous release, which it packs from the "
        + "history; --release=COMMIT.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var commit = Argument("release", ReleasedConstant(ReleasedConstant("Previous")));
    var directory = MakeAbsolute(artifacts + Directory("api-compatibility"));
    CleanDirectory(directory);
    Call(".", "git", $"archive --output \"{directory}/sources.tar\" {commit}");
    Call(directory, "tar", "-xf sources.tar");
    foreach (var project in new[] { "Raft.Core", "Raft.Storage", "Redis.Server/InProcess" })
    {
        if (!DirectoryExists($"{directory}/{project}"))
        {
            Information($"{project} is new since that release, so only its PublicAPI files check it.");
            continue;
        }

        var name = GetFiles($"{project}/*.csproj").Single().GetFilenameWithoutExtension();
        Call(directory, "dotnet", $"pack {project} --output baseline -p:RunAnalyzers=false -p:NuGetAudit=false");
        var baseline = GetFiles($"{directory}/baseline/{name}.*.nupkg").Single();
        Call(".", "dotnet", $"pack {project} --no-build --configuration {configuration}"
            + $" --output \"{directory}/current\""
            + $" -p:EnablePackageValidation=true \"-p:PackageValidationBaselinePath={baseline}\""
            + " -p:ApiCompatEnableRuleCannotChangeParameterName=true");
    }
});

Task("ApiReference")
    .Description("Builds the API reference of Raft.Core and Raft.Storage with docfx in artifacts/api; warnings are "
        + "errors.")
    .Does(() =>
{
    CleanDirectory(artifacts + Directory("api"));
    CleanDirectory(artifacts + Directory("api-metadata"));
    Call(".", "dotnet", "docfx docs/api/docfx.json --warningsAsErrors");
});

Task("PackageCheck")
    .Description("Runs only the tests that use the packages alone: the manual's first example, the server as a "
        + "tool, and the package for StackExchange.Redis.")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~LibraryPackageTests|FullyQualifiedName~ToolPackageTests"
            + "|FullyQualifiedName~ClientPackageTests",
    }));
