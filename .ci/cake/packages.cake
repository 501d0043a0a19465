// The NuGet packages, and their public API.

Task("Pack")
    .Description("Makes the NuGet packages in artifacts/packages: Raft.Core, Raft.Storage, Raft.Storage.AspNetCore, "
        + "the server as a tool, and RedisOnRaft.StackExchange.Redis.")
    .IsDependentOn("Build")
    .Does(() =>
{
    CleanDirectory(artifacts + Directory("packages")); // a stale package is not always rebuilt
    string[] projects =
        { "Raft.Core", "Raft.Storage", "Raft.Storage/AspNetCore", "Redis.Server", "Redis.Server/InProcess" };
    foreach (var project in projects)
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
    DeleteFile($"{directory}/global.json");

    // Only assemblies for the same framework are compared. For a later one, some references are needless (NU1510).
    const string framework = "/Project/PropertyGroup/TargetFramework";
    XmlPoke($"{directory}/Directory.Build.props", framework, XmlPeek("Directory.Build.props", framework));
    var options = "-p:RestoreForceEvaluate=true -p:TreatWarningsAsErrors=false -p:RunAnalyzers=false"
        + " -p:NuGetAudit=false";
    string[] projects = { "Raft.Core", "Raft.Storage", "Raft.Storage/AspNetCore", "Redis.Server/InProcess" };
    foreach (var project in projects.Where(project => DirectoryExists($"{directory}/{project}")))
    {
        var name = GetFiles($"{project}/*.csproj").Single().GetFilenameWithoutExtension();
        Call(directory, "dotnet", $"pack {project} --output baseline {options}");
        var baseline = GetFiles($"{directory}/baseline/{name}.*.nupkg").Single();
        DeleteFiles($"{project}/obj/**/*.ValidatePackage.semaphore"); // or a check against another release would count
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
