using NUnit.Framework;
using Raft.Core.Tests.Planted;

namespace Raft.Core.Tests.Simulation;

/// <summary>Raft is safe in every order of a few events (<see cref="ClusterExplorer"/> and searches.txt).</summary>
public sealed class ExplorationTests
{
    private static readonly IReadOnlyList<Search> Searches = Search.ReadAll();

    private static IEnumerable<string> Configurations => Searches.Select(search => search.Name).Distinct();

    private static IEnumerable<string> QuickSearches =>
        Searches.Where(search => search.Depth == "quick").Select(search => search.ToString());

    [TestCaseSource(nameof(QuickSearches))]
    public void EveryOrder_KeepsCommitsDurableAndReadsLinearizable(string search) =>
        Assert.That(Explore(Searches.Single(each => each.ToString() == search)),
            Does.Contain("follower-commit").And.Some.StartsWith("read-at-"));

    [TestCaseSource(nameof(Configurations))]
    [Category("Long")]
    public void AConfiguration_IsSafeInEveryState_AndReachesItsSubject(string name)
    {
        Search[] searches = [.. Searches.Where(search => search.Name == name && search.Depth == "gate")];

        string[] milestones = [.. searches.SelectMany(Explore)];

        Assert.That(searches[0].Milestones, Is.Not.Empty);
        Assert.That(milestones, Is.SupersetOf(searches[0].Milestones));
    }

    [TestCaseSource(nameof(Configurations))]
    public void AConfiguration_NamesPlantedBugs_AndItsEventsParse(string name)
    {
        IEnumerable<string> planted = PlantedBug.ReadAll(PlantedBugRunner.ListFile).Select(bug => bug.Number);
        foreach (Search search in Searches.Where(search => search.Name == name))
        {
            Assert.That(search.Bugs, Is.Not.Empty.And.SubsetOf(planted));
            Assert.That(() => new ClusterExplorer(search), Throws.Nothing);
        }
    }

    private static HashSet<string> Explore(Search search)
    {
        ClusterExplorer explorer = new(search);
        explorer.Run();
        TestContext.Out.WriteLine($"{explorer.States:N0} states in {search}");
        return explorer.Milestones;
    }
}
