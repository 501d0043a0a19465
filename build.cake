// The build: dotnet tool restore && dotnet cake --target=NAME. Without a target it lists them.

var targets = Arguments("target", "Help");
var configuration = Argument("configuration", "Release");
var solution = "RedisOnRaft.slnx";
var longTests = "Redis.Server.Tests/Long/Redis.Server.Tests.Long.csproj";
var artifacts = Directory("artifacts");

void Call(DirectoryPath directory, string program, string arguments)
{
    var exit = StartProcess(program, new ProcessSettings { Arguments = arguments, WorkingDirectory = directory });
    if (exit != 0) throw new CakeException($"{program} {arguments} ended with {exit}.");
}

string NuGetPackages() => EnvironmentVariable("NUGET_PACKAGES")
    ?? System.IO.Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");

void Simulator(string arguments) => DotNetRun("Raft.Core.Tests/Raft.Core.Tests.csproj", arguments,
    new DotNetRunSettings { Configuration = configuration, NoBuild = true });

Task("Help")
    .Description("Lists the targets.")
    .Does(() =>
{
    foreach (var task in Tasks) Information($"{task.Name,-18} {task.Description}");
});

Task("Clean")
    .Description("Removes everything that was built.")
    .Does(() =>
{
    CleanDirectory(artifacts);
    foreach (var project in GetFiles("**/*.csproj"))
    {
        CleanDirectory(project.GetDirectory().Combine("bin"));
        CleanDirectory(project.GetDirectory().Combine("obj"));
    }
});

Task("Build")
    .Description("Builds all projects with the analyzers; warnings are errors. --built skips this step.")
    .WithCriteria(() => !HasArgument("built"))
    .Does(() => DotNetBuild(solution, new DotNetBuildSettings
    {
        Configuration = configuration,
        NoLogo = true,
        MSBuildSettings = new DotNetMSBuildSettings().WithProperty("RunAnalyzers", "true"),
    }));

Task("Format")
    .Description("Formats the sources.")
    .Does(() => DotNetFormat(solution));

#load ".ci/cake/tests.cake"
#load ".ci/cake/soaks.cake"
#load ".ci/cake/coverage.cake"
#load ".ci/cake/benchmarks.cake"
#load ".ci/cake/packages.cake"
#load ".ci/cake/publish.cake"
#load ".ci/cake/platforms.cake"

TaskSetup(context => Information($"{context.Task.Name}: {context.Task.Description}"));

RunTargets(targets);
