using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Raft.Core.Tests.Harness;

/// <summary>How often each exemption of the checkers has applied in this process.</summary>
internal static class ExemptionCounts
{
    private static readonly ConcurrentDictionary<string, long> Uses = [];

    /// <summary>Returns <paramref name="applies"/>, and if that is true counts a use of the calling method.</summary>
    public static bool Use(bool applies, [CallerMemberName] string name = "") =>
        applies && Uses.AddOrUpdate(name, 1, static (_, uses) => uses + 1) > 0;

    /// <summary>One line for each public method of the class, also if it was never used.</summary>
    public static string Report(Type exemptions) => "uses of exemptions:" + string.Concat(
        exemptions.GetMethods(BindingFlags.Public | BindingFlags.Static)
            .Select(method => $"\n{Uses.GetValueOrDefault(method.Name),9} {method.Name}"));
}
