using NUnit.Framework;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Harness;

/// <summary>Calls backup and restore as an operator does.</summary>
internal static class Tool
{
    /// <summary>What it printed. It has to end with this exit code.</summary>
    public static async Task<string> RunAsync(int code, string command, params string[] arguments)
    {
        using StringWriter output = new();
        int ended = await Task.Run(() => BackupTool.Run(command, arguments, output));
        TestContext.Out.WriteLine($"{command} {string.Join(' ', arguments)}\n{output}");
        Assert.That(ended, Is.EqualTo(code), $"{output}");
        return $"{output}";
    }
}
