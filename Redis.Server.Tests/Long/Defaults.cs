using NUnit.Framework;

[assembly: Category("Long")]
