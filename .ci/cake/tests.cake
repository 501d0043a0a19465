// The tests, and the checks of the tests themselves.

Task("Test")
    .Description("Runs all tests, including the long ones; --filter=EXPRESSION selects some.")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = Argument("filter", (string)null),
        ArgumentCustomization = arguments =>
            HasArgument("filter") ? arguments : arguments.Append("-- \"NUnit.Where=cat != None\""),
    }));

Task("PlantedBugs")
    .Description("Plants known bugs one at a time and checks that the tests catch them; --bugs=6,13 selects some, "
        + "--bugs=libraries or server one list, and --bugs=searches those that an exhaustive search must find.")
    .IsDependentOn("Build")
    .Does(() => Simulator($"planted {Argument("bugs", "").Replace(',', ' ')}"));

Task("PlantedBugList")
    .Description("Checks that every bug of the list can still be planted, by matching its quoted passage against the "
        + "source.")
    .IsDependentOn("Build")
    .Does(() => Simulator("planted-list"));

Task("Mutation")
    .Description("Mutates Raft.Core with Stryker and runs its tests against every mutant; --files=Election,Peer "
        + "selects files; report in artifacts/mutation.")
    .IsDependentOn("Build")
    .Does(() => DotNetTool("stryker", new DotNetToolSettings
    {
        WorkingDirectory = "Raft.Core.Tests",
        ArgumentCustomization = arguments => arguments.Append(
            "--config-file stryker-config.json --output ../artifacts/mutation"
            + string.Concat(Argument("files", "").Split(',', StringSplitOptions.RemoveEmptyEntries)
                .Select(file => $" --mutate **/{file}.cs"))),
    }));
