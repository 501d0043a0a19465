namespace Redis.Server.Tests.Harness;

/// <summary>External programs that tests use if they are installed.</summary>
internal static class InstalledProgram
{
    /// <summary>The program's path, or null.</summary>
    public static string? Find(string name)
    {
        TestStage.RequireLong($"uses {name}");
        return (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator)
            .Select(directory => Path.Combine(directory, name))
            .FirstOrDefault(File.Exists);
    }
}
