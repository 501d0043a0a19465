namespace Raft.Core.Tests.Harness;

/// <summary>Finds the sources from where the tests run.</summary>
internal static class SourceTree
{
    /// <summary>The folder of the solution.</summary>
    public static string Root { get; } = Find(new DirectoryInfo(AppContext.BaseDirectory));

    private static string Find(DirectoryInfo? folder)
    {
        while (folder is not null && folder.GetFiles("*.slnx").Length == 0)
            folder = folder.Parent;

        return folder?.FullName ?? throw new DirectoryNotFoundException("The tests do not run inside the source tree");
    }
}
