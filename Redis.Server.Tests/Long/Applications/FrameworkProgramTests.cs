using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>Builds the program beside other fixtures, so that those which run alone do not wait for it.</summary>
[Category("Long")]
[Category("Nightly")]
internal sealed class FrameworkProgramTests
{
    [Test]
    public async Task TheProgram_Builds() => Assert.That(await FrameworkProgram.PathAsync(), Does.Exist);
}
